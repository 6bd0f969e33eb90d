//! The messages and services as `proto/*.proto` declares them now.
//!
//! The documented modules are frozen, because a new field, variant or method would break the programs
//! that use them. The modules here re-export each frozen type while its declaration is unchanged. They
//! have a type of their own for a new or changed declaration, and for every message and service that
//! contains it. Both types have the same name and encoding on the wire.

use prost::{DecodeError, Message};

include!(concat!(env!("OUT_DIR"), "/current/mod.rs"));

/// Converts between the released and the current type of one message, as a transfer between nodes
/// would: unknown fields are dropped, and missing fields get their defaults.
///
/// # Errors
/// If the types disagree about the encoding of a field.
pub fn convert<T: Message + Default>(message: &impl Message) -> Result<T, DecodeError> {
    T::decode(bytes::Bytes::from(message.encode_to_vec()))
}

#[cfg(test)]
mod tests {
    use std::any::TypeId;

    use super::convert;
    use crate::{master, worker};

    /// The modules after `Attempt` has gained the field `example`.
    #[allow(dead_code, reason = "the tests use few of the generated types")]
    mod extended {
        include!(concat!(env!("OUT_DIR"), "/example/mod.rs"));
    }

    fn is_same<A: 'static, B: 'static>() -> bool {
        TypeId::of::<A>() == TypeId::of::<B>()
    }

    #[test]
    fn only_the_declarations_that_contain_a_change_get_new_types() {
        use extended::master as new;
        use master::alignment_client::AlignmentClient;
        use master::timeline_client::TimelineClient;

        assert!(!is_same::<master::AlignRequest, new::AlignRequest>());
        assert!(!is_same::<AlignmentClient<()>, new::alignment_client::AlignmentClient<()>>());
        assert!(is_same::<master::AskRequest, new::AskRequest>());
        assert!(is_same::<TimelineClient<()>, new::timeline_client::TimelineClient<()>>());
    }

    #[test]
    fn released_and_extended_types_understand_each_other() {
        let request = |example: &str| extended::worker::StartRequest {
            attempt: Some(extended::worker::Attempt {
                leader_epoch: 7,
                example: example.to_owned(),
                ..Default::default()
            }),
        };
        let released = worker::StartRequest {
            attempt: Some(worker::Attempt { leader_epoch: 7, ..Default::default() }),
        };
        assert_eq!(convert(&request("new")), Ok(request("new")));
        assert_eq!(convert(&released), Ok(request("")));
        assert_eq!(convert(&request("new")), Ok(released));
        assert_eq!(
            extended::worker::worker_server::SERVICE_NAME,
            worker::worker_server::SERVICE_NAME
        );
    }
}
