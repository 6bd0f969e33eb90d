//! Single faults and their exact consequences.

use super::*;
use crate::chunks::endpoint::ChunkEndpoint as _;
use crate::chunks::replicas::HEDGE_DELAY;
use crate::fs::staging::{GRACE, RENEW_INTERVAL};
use crate::{FsError, FsErrorKind};

/// Runs a script with some content, its chunk and that chunk's owners, which exclude the master.
fn check(script: impl AsyncFnOnce(&World, u64, ChunkId, [Uuid; 3])) {
    World::run(
        1,
        6,
        |_| {},
        async |world| {
            let topology = world.client().topology();
            let content =
                (0..100).find(|it| !topology.placement.owns(MASTER, id_of(*it).key())).unwrap();
            let owners = topology.placement.owners(id_of(content).key());
            script(world, content, id_of(content), owners.try_into().unwrap()).await;
        },
    );
}

fn id_of(content: u64) -> ChunkId {
    ChunkId::of(&[content.to_string().into()])
}

async fn put(world: &World, content: u64) -> Result<Vec<ChunkRef>> {
    Write::begin(world, [content]).await?.commit(world, &content.to_string()).await
}

fn stall(world: &World, node: Uuid) {
    world.change(node, |it| it.stalled = world.time.instant() + Duration::from_secs(20));
}

fn path_of(id: ChunkId) -> String {
    format!("/data/chunks/{}/{}", &id.to_string()[..2], &id.to_string()[2..])
}

fn rot(world: &World, node: Uuid, id: ChunkId) {
    world.nodes()[&node].disk.shared().write_synced(path_of(id).as_ref(), ["rotten"]).unwrap();
}

#[test]
fn a_read_avoids_slow_and_corrupt_replicas_and_then_tries_the_slow_one_last() {
    check(async |world, content, id, [slow, lying, _]| {
        put(world, content).await.unwrap();
        stall(world, slow);
        world.change(lying, |it| it.lies = true);
        let client = world.client();
        for expected in [HEDGE_DELAY..2 * HEDGE_DELAY, Duration::ZERO..HEDGE_DELAY] {
            let began = world.time.instant();
            assert_eq!(client.fetch(id).await.unwrap(), content.to_string());
            assert!(expected.contains(&world.time.instant().since(began)));
        }
    });
}

#[test]
fn a_put_goes_around_slow_and_full_owners_and_the_chunk_gets_to_them_later() {
    check(async |world, content, id, owners| {
        stall(world, owners[0]);
        stall(world, owners[1]);
        world.change(owners[2], |it| it.disk.set_space(FULL));
        put(world, content).await.unwrap();
        assert!(world.having(id).len() >= 2 && world.having(id).is_disjoint(&owners.into()));
        restart(world, owners[2], 0).await;
        world.wait(40).await;
        assert_eq!(world.having(id), owners.into());
    });
}

#[test]
fn one_copy_is_not_acknowledged() {
    check(async |world, content, _, owners| {
        world
            .nodes()
            .iter()
            .filter(|(node, _)| **node != owners[0])
            .for_each(|(_, it)| it.disk.set_space(FULL));
        let error = put(world, content).await.unwrap_err().to_string();
        assert!(
            error.contains("1 of the 2 required replicas") && error.contains("disk is full"),
            "{error}"
        );
    });
}

#[test]
fn a_chunk_is_called_damaged_only_where_all_nodes_have_answered() {
    check(async |world, content, id, owners| {
        put(world, content).await.unwrap();
        for owner in owners {
            rot(world, owner, id);
        }
        world.change(owners[0], |it| it.power.cancel());
        let error = world.client().fetch(id).await.unwrap_err();
        assert!(
            error.kind() == FsErrorKind::Unavailable
                && error.to_string().contains(&owners[0].to_string())
        );
        world.start(owners[0]);
        rot(world, owners[0], id);
        assert!(matches!(world.client().fetch(id).await, Err(FsError::Corrupt { .. })));
    });
}

#[test]
fn scrubbing_repairs_two_damaged_replicas_without_a_read() {
    check(async |world, content, id, owners| {
        put(world, content).await.unwrap();
        owners[..2].iter().for_each(|owner| rot(world, *owner, id));
        world.wait(30).await;
        for owner in owners {
            let chunks = world.nodes()[&owner].chunks.clone();
            assert_eq!(chunks.local().get(id).await.unwrap(), content.to_string());
        }
    });
}

#[test]
fn a_put_that_stalls_for_a_minute_is_verified_at_the_current_owners() {
    check(async |world, content, id, owners| {
        let write = Write::begin(world, [content]).await.unwrap();
        owners[..2].iter().for_each(|owner| world.destroy(*owner));
        world.wait(60).await;
        assert_eq!(world.having(id).len(), 1);
        write.commit(world, "file").await.unwrap();
        assert_eq!(world.having(id).len(), 3);
    });
}

#[test]
fn a_record_is_rejected_if_a_later_leader_collected_its_chunks() {
    check(async |world, content, _, _| {
        let write = Write::begin(world, [content]).await.unwrap();
        restart(world, MASTER, 0).await;
        world.wait(GRACE.as_secs() + 10).await;
        assert!(matches!(write.commit(world, "file").await, Err(FsError::Corrupt { .. })));
        assert!(world.master().info("file").is_err());
    });
}

#[test]
fn chunks_with_one_replica_left_are_repaired_first() {
    World::run(
        1,
        3,
        |_| {},
        async |world| {
            let [late, other] = [2, 3].map(Uuid::from_u128);
            world.change(late, |it| it.power.cancel());
            join_all((0..20).map(|content| put(world, content))).await;
            let last = (0..20).map(id_of).max().unwrap();
            rot(world, other, last);
            world.change(other, |it| it.disk.set_space(FULL));
            let chunks = world.nodes()[&other].chunks.clone();
            chunks.get_here(last).await.unwrap_err();
            world.start(late);
            while !world.having(last).contains(&late) {
                world.time.sleep(Duration::from_millis(1)).await;
            }
            assert!(world.nodes()[&late].chunks.list().len() < 10);
        },
    );
}

#[test]
fn a_write_that_is_renewed_outlives_its_leader() {
    check(async |world, content, id, _| {
        let write = Write::begin(world, [content]).await.unwrap();
        restart(world, MASTER, 0).await;
        world.time.sleep(2 * RENEW_INTERVAL).await;
        world.ask(async |fs| fs.renew(write.request_id.uuid, vec![id])).await.unwrap();
        world.wait(60).await;
        write.commit(world, "file").await.unwrap();
        assert_eq!(world.having(id).len(), 3);
    });
}

#[test]
fn a_disk_that_is_wiped_under_its_node_is_filled_again_at_once() {
    check(async |world, _, _, [node, ..]| {
        join_all((0..40).map(|content| put(world, content))).await;
        world.wait(20).await;
        let node = world.nodes()[&node].clone();
        let (disk, held) = (node.disk.shared(), node.chunks.list());
        for (id, _) in &held {
            disk.remove(path_of(*id).as_ref()).unwrap();
        }
        world.wait(20).await;
        assert!(held.len() > 8 && held.iter().all(|(id, _)| disk.exists(path_of(*id).as_ref())));
    });
}
