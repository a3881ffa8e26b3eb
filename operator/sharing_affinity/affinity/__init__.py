"""The subject of KEP-5981: all claims on a device must need the same setting.

:mod:`extraction` reads the values of a claim's keys, :mod:`locks` derives the lock of a device from its
holders, and :mod:`pools` finds the extractors of each pool. The driver uses :mod:`extraction` too.
"""
