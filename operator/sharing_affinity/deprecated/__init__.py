"""What earlier releases offered, forwarded to its successors. See docs/reference/compatibility.md."""
