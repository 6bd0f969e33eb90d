//! The Kafka connectors.
