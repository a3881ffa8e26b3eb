"""The queues of pending pods and of key extractions, and the back-offs that keep a pod off a node."""
