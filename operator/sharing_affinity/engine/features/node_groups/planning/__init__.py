"""Plans the nodes that waiting pods need, with the locks that their devices would get."""
