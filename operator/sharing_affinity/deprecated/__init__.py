"""What earlier releases offered, forwarded to its successors. See docs/tasks/upgrade.md."""
