"""The fault suite for a user's own producer and consumer. Start with run.py."""
