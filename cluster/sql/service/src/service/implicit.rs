//! Begins and ends the implicit transaction of a session, which makes several statements atomic.

use rainstorm_base::ids::unique_id;
use rainstorm_macros::boxed;
use rainstorm_planner::prepared::{BoundText, parse_boolean};
use rainstorm_planner::transaction::IMPLICIT_SETTING;

use super::error::Result;
use super::rows::Execution;
use super::session::{Session, start};
use crate::script::transaction::implicit::ImplicitControl;

impl Session {
    /// Returns whether its statements may now be part of an implicit transaction.
    #[doc(hidden)]
    pub fn allows_implicit(&self) -> bool {
        self.is_postgres()
            && self.setting(IMPLICIT_SETTING).and_then(parse_boolean) != Some(false)
            && self.transaction().is_none()
    }

    pub(super) fn implicit_id(&self) -> Option<&str> {
        self.implicit.as_ref().map(|(id, _)| id.as_str())
    }

    /// Makes its later statements part of an implicit transaction, unless they already are.
    #[doc(hidden)]
    #[boxed]
    pub async fn begin_implicit(&mut self) -> Result<()> {
        if self.implicit.is_none() {
            let id = unique_id().to_string();
            self.implicit = Some((id.clone(), Execution::default()));
            let mut held = self.control_implicit(ImplicitControl::Begin).await?;
            held.receive().await?;
            self.implicit = Some((id, held));
        }
        Ok(())
    }

    /// Commits its implicit transaction, if it has one.
    #[doc(hidden)]
    #[boxed]
    pub async fn commit_implicit(&mut self) -> Result<()> {
        self.end_implicit(ImplicitControl::Commit).await
    }

    /// Rolls its implicit transaction back, if it has one, and waits until the locks are released.
    #[doc(hidden)]
    #[boxed]
    pub async fn roll_back_implicit(&mut self) {
        // A leader that misses the call rolls back when the request that began the transaction is closed.
        drop(self.end_implicit(ImplicitControl::Rollback).await);
    }

    /// Forgets an implicit transaction that BEGIN has taken over.
    #[doc(hidden)]
    pub fn forget_implicit(&mut self) {
        self.implicit = None;
    }

    async fn end_implicit(&mut self, control: ImplicitControl) -> Result<()> {
        if self.implicit.is_none() {
            return Ok(());
        }
        let ended = Box::pin(async { self.control_implicit(control).await?.finish().await }).await;
        self.implicit = None;
        ended
    }

    async fn control_implicit(&mut self, control: ImplicitControl) -> Result<Execution> {
        let leader = match control {
            // It need not wait for a new leader, which would lack the transaction.
            ImplicitControl::Rollback => self.leaders.current()?,
            ImplicitControl::Begin | ImplicitControl::Commit => self.leader().await?,
        };
        let mut request = self.request_to_run("");
        control.add_to(&mut request);
        start(leader, request, BoundText::default()).await
    }
}
