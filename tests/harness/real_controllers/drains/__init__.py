"""Histories in which an administrator runs each drain that `capacity` suggests, and no Job may fail.

`situations` draws Jobs with few retries beside Deployments, `player` carries the drains out, and `batch`
judges by the status that the real controller of Jobs has written.
"""
