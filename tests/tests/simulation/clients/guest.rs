//! Grants a user a view, lets it read, and checks that it reads nothing after REVOKE.

use std::sync::Arc;

use rainstorm_sql_service::service::login::login_of;
use rainstorm_sql_service::sql_state::PERMISSION_DENIED;
use rainstorm_sql_service::users::Identity;

use super::Client;

const QUERY: &str = "SELECT n FROM guarded";

/// Creates the user and the view. A read of a table would ask the leader anyway.
pub(crate) async fn set_up(admin: &mut Client) {
    admin.insist("CREATE USER guest PASSWORD 'open sesame' ROLE none").await;
    admin.insist("CREATE TABLE hidden (n BIGINT)").await;
    admin.insist("CREATE MATERIALIZED VIEW guarded AS SELECT COUNT(*) AS n FROM hidden").await;
}

/// Runs the statements of the user in the place of `guest`.
pub(crate) async fn grant_and_revoke(admin: &mut Client, guest: &Client) {
    let Ok(login) = login_of(&guest.leaders, "guest").await else { return };
    let leaders = guest.leaders.for_user(Identity { id: login.identity, is_restricted: false });
    let mut guest = Client::new(guest.world, &Arc::new(leaders), "guest");
    admin.insist("GRANT SELECT ON guarded TO guest").await;
    for _ in 0..4 {
        if let Err(error) = guest.execute(QUERY).await {
            guest.tolerate(&error);
        }
        guest.world.pause(0..400).await;
    }
    admin.insist("REVOKE SELECT ON guarded FROM guest").await;
    match guest.execute(QUERY).await {
        Ok(_) => guest.fail("it has read a row after REVOKE"),
        Err(error) if error.state == PERMISSION_DENIED => {}
        Err(error) => guest.tolerate(&error),
    }
}
