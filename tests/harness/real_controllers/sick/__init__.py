"""Histories in a sick cluster: nodes are lost, pods do not end, and kube-scheduler is behind.

`steps` draws them, and `player` carries them out, with a `scheduler` for each history and a pair of
`operators`. `judge` has the promises. It asks `moments` which pod could have which device. Like the other
judges, these two import nothing of the product.
"""
