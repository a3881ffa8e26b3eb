"""Answers what the controller of a pod would do, for the operator and for all commands.

:mod:`objects` has the controllers and templates that were read, and the pods of each workload.
:mod:`successors` says which pod a controller would make now. :mod:`reader` answers the questions.
"""
