"""The engines. Each run has a new process and a new directory, and its start is not timed."""
