"""Reads the files of ``-f`` and ``-k`` as kubectl does, and knows the line of each field."""
