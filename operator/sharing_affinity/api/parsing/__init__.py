"""What all views need to read untrusted JSON: fields, metadata, quantities and selectors."""
