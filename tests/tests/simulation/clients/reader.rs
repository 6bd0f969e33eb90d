//! Reads random tables and views together, and looks up keys.

use super::Client;
use crate::model::later;

/// Makes one random read.
pub(crate) async fn read_at_random(client: &mut Client) {
    let world = client.world;
    if world.chance(0.1) {
        flush(client).await;
    }
    let known = world.model().relations();
    let relations: Vec<_> = (0..world.number(1..4)).filter_map(|_| world.pick(&known)).collect();
    let key = world.chance(0.3).then(|| world.number(0..4));
    client.read(&relations, key).await;
}

/// Repeats one read, which another master then answers from its replica.
pub(crate) async fn poll(client: &mut Client) {
    let world = client.world;
    let known = world.model().relations();
    let relations = Vec::from_iter(world.pick(&known));
    let key = world.chance(0.5).then(|| world.number(0..4));
    for _ in 0..8 {
        client.read(&relations, key).await;
        world.pause(0..500).await;
    }
}

/// Waits until all relations can be read with all acknowledged writes.
pub(crate) async fn read_everything(client: &mut Client) {
    let relations = client.world.model().relations();
    while !(flush(client).await && client.read(&relations, None).await) {
        client.world.pause(500..1500).await;
    }
}

async fn flush(client: &mut Client) -> bool {
    let acknowledged = client.world.model().acknowledged;
    let Err(error) = client.execute("FLUSH").await else {
        client.floor = later(client.floor, acknowledged);
        let model = &mut *client.world.model();
        model.flushed = later(model.flushed, acknowledged);
        return true;
    };
    client.tolerate(&error);
    false
}
