"""The checks of commands, one package for each. They return findings, and the commands print them."""
