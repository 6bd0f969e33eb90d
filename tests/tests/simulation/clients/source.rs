//! Commits transactions in the source's database, and waits until the cluster has them.

use super::Client;
use crate::connector::Database;
use crate::model::{ORDERS, Row, SOURCE};

pub(crate) async fn commit_at_random(client: &mut Client, database: &Database) {
    let world = client.world;
    for _ in 0..world.number(1..4) {
        let mut share = world.model().newest_share(SOURCE).clone();
        let mut changes = Vec::new();
        for _ in 0..world.number(1..4) {
            let row = Row { id: world.number(0..8), k: world.number(0..4), v: world.number(0..10) };
            let is_deletion = world.chance(0.25);
            share.change(ORDERS, |rows| {
                let count = rows.len();
                rows.retain(|held| held.id != row.id);
                changes.extend((!is_deletion || rows.len() < count).then_some((row, is_deletion)));
                rows.extend((!is_deletion).then_some(row));
            });
        }
        if world.model().begin(SOURCE, share.clone()) {
            world.trace(&client.name, format_args!("commits {changes:?}"));
            database.commit(changes, share.rows(ORDERS).to_vec());
        }
        world.pause(0..30).await;
    }
    await_mirror(client).await;
}

/// Reads the source's table until it has the rows of the last transaction.
pub(crate) async fn await_mirror(client: &mut Client) {
    loop {
        client.world.pause(100..1000).await;
        client.insist_on_reading(&[ORDERS]).await;
        if client.world.model().has_newest_share(SOURCE) {
            return;
        }
    }
}
