//! Serves the channels of an attempt that lead to or come from other workers.

use std::sync::Arc;

use rainstorm_core::{Error, Result};
use rainstorm_proto::worker::ExchangeHeader;
use rainstorm_runtime::task::{ChannelId, Sender};
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;

use super::deploy::Outgoing;
use super::{Attempt, ReporterEvent, Shared};
use crate::exchange::link::{Lane, receive_lane, send_lane};
use crate::exchange::{Decoder, Encoder, describe, is_unreachable};
use crate::identity::AttemptId;

/// A channel from another worker.
struct Incoming {
    attempt: Arc<Attempt>,
    channel: Sender,
    decoder: Decoder,
}

impl Shared {
    /// Takes the channel that another worker has opened.
    fn incoming(&self, header: &ExchangeHeader) -> Result<Incoming, Status> {
        let attempt = self.find(&AttemptId::from_wire(header.attempt.as_ref())?)?;
        let [edge, from, to] = [header.edge, header.from, header.to].map(|it| it as usize);
        let channel = attempt.take_incoming(ChannelId { edge, from, to })?;
        let edge = &attempt.graph.edges[edge];
        Ok(Incoming { decoder: Decoder::new(&edge.schema, edge.changelog), attempt, channel })
    }

    /// Receives a new lane of a link. Its rows are decoded on the threads of the tasks.
    pub(crate) fn accept_lane(&self, header: &ExchangeHeader, mut lane: Lane) {
        let Incoming { attempt, channel, decoder } = match self.incoming(header) {
            Ok(incoming) => incoming,
            Err(status) => return lane.refuse(status.message()),
        };
        let context =
            format!("receive rows from worker {} ({})", header.worker_id, describe(header));
        self.compute.spawn(async move {
            attempt.receive(receive_lane(&mut lane, channel, decoder, context)).await;
        });
    }
}

impl Attempt {
    /// Receives a channel until it ends or the attempt is stopped. After a failure it waits for that
    /// stop, so that the sending worker does not report a broken connection.
    async fn receive(&self, receive: impl Future<Output = Result<()>>) {
        match self.stop.run_until_cancelled(receive).await {
            None | Some(Ok(())) => return,
            // The task has failed, and reports that itself.
            Some(Err(Error::Closed)) => {}
            Some(Err(error)) => self.broken(error),
        }
        self.stop.cancelled().await;
    }

    /// Sends a channel's messages to the worker of its receivers until the attempt is stopped.
    pub(super) async fn send_outgoing(self: Arc<Self>, outgoing: Outgoing) {
        let worker = Arc::clone(&outgoing.peer.worker);
        match self.stop.run_until_cancelled(self.send(outgoing)).await {
            None | Some(Ok(())) => {}
            Some(Err(error)) if is_unreachable(&error) => {
                let _ = self.reporter_events.send(ReporterEvent::PeerUnreachable(worker, error));
            }
            Some(Err(error)) => self.broken(error),
        }
    }

    async fn send(&self, Outgoing { channel, receiver, peer }: Outgoing) -> Result<()> {
        let (edge, shared) = (&self.graph.edges[channel.edge], &self.shared);
        let header = ExchangeHeader {
            attempt: Some(self.to_wire()),
            edge: channel.edge as u32,
            from: channel.from as u32,
            to: channel.to as u32,
            worker_id: shared.config.id.clone(),
        };
        let context = format!(
            "send rows to worker {} at {} ({})",
            peer.worker,
            peer.address,
            describe(&header)
        );
        let encoder = Encoder::new(&edge.schema, edge.changelog)?;
        let lane = shared.peers.link(&peer).open_lane(header);
        let send =
            send_lane(lane, receiver, encoder, self.graph.settings.buffer_timeout / 2, context);
        let sent = AbortOnDropHandle::new(shared.compute.spawn(send)).await;
        sent.unwrap_or_else(|error| match error.try_into_panic() {
            Ok(panic) => Err(Error::of_panic("an exchange", &*panic)),
            Err(_) => Err(Error::Cancelled),
        })
    }
}
