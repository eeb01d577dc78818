"""Runs real nodes on emulated computers and networks. Scripts/README.md has an example."""
