"""The pools, the holders of each device, and the indexes that find a device for a claim."""
