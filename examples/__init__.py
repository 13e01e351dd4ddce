"""The examples of Ottla. README.md says how to run them."""
