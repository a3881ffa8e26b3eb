"""The histories of `together`, with settings from a pod label, alone or with a config.

`steps` adds bursts and relabelled pods, and `player` carries them out. `judge` has the promises about labels;
like the other judges, it imports nothing of the product.
"""
