"""The transaction coordinator: it decides how each transaction ends, and sends the markers."""
