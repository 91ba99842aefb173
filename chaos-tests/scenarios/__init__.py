"""The scenarios that every SDK must pass. README.md describes them."""
