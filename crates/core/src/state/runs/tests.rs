//! Runs of plans, from their start to their end.
