"""Code that the Python tests and benchmarks share. Each folder that imports it has a link `support` to it."""
