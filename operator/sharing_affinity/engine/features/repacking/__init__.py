"""Gets devices for pods that wait for locks, by moving replicas to other devices with their lock.

A plan that repacks is a plan of :mod:`preemption` whose victims have places. So each module here extends its
counterpart there. Who may move, and what a workload keeps, is the business of :mod:`moves`.
"""
