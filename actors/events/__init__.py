"""The events that actors write, in one file for each kind of actor. docs/reference/events.md is generated from them."""
