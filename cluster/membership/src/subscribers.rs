//! The receivers of a membership's events.

use tokio::sync::mpsc;

use crate::member::Event;

/// The channels of [`Membership::subscribe`](crate::Membership::subscribe).
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Subscribers(Vec<mpsc::UnboundedSender<Event>>);

impl Subscribers {
    /// Adds a channel, and removes those that are closed. Every job subscribes, and a stable cluster
    /// sends no event that would find them.
    pub fn add(&mut self) -> mpsc::UnboundedReceiver<Event> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.0.retain(|subscriber| !subscriber.is_closed());
        self.0.push(sender);
        receiver
    }

    /// Sends an event to all subscribers.
    pub fn tell(&mut self, event: &Event) {
        self.0.retain(|subscriber| subscriber.send(event.clone()).is_ok());
    }

    /// Returns the number of channels that it keeps.
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;

    #[test]
    fn closed_channels_are_removed_without_an_event() {
        let mut subscribers = Subscribers::default();
        let mut lasting = subscribers.add();
        (0..100).for_each(|_| drop(subscribers.add()));
        assert_eq!(subscribers.count(), 2);
        subscribers.tell(&Event::Dead(NodeId::new("worker")));
        assert!(matches!(lasting.try_recv(), Ok(Event::Dead(_))));
    }
}
