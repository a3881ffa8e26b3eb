"""Checks what keys read from claims and pods, and which of them protect nothing."""
