//! Views that are built beside the view that they replace.

use rainstorm_testing::Cluster;

use super::replace::TOTALS;
use crate::program;

#[tokio::test]
async fn a_draft_stays_current_through_a_restart_until_it_is_applied() {
    let mut cluster = Cluster::with_worker(program, "2", &[]).await;
    cluster.sql(TOTALS).await;
    let drafts = "CREATE MATERIALIZED VIEW draft REPLACES v AS
        SELECT k, 2 * SUM(n) AS s, COUNT(*) AS c FROM t GROUP BY k HAVING SUM(n) > 0;
        CREATE MATERIALIZED VIEW other REPLACES v AS SELECT k, MAX(n) + COUNT(*) AS s FROM t GROUP BY k";
    cluster.sql(drafts).await;
    assert_eq!(cluster.sql("SHOW DIFF draft").await, ["+U,a,6,2", "-D,b,0,1", "-U,a,3,2"]);
    cluster.sql("DROP MATERIALIZED VIEW other").await;

    cluster.kill("m").await;
    cluster.start("m").await;
    cluster.shows("SELECT * FROM total", &["3"]).await;
    let script = "DELETE FROM t WHERE k = 'a'; UPDATE t SET n = 4; SHOW DIFF draft";
    assert_eq!(cluster.sql(script).await, ["+U,b,8,1", "-U,b,4,1"]);
    let script = "ALTER MATERIALIZED VIEW draft APPLY; SELECT * FROM total";
    assert_eq!(cluster.sql(script).await, ["8"]);
    assert_eq!(cluster.sql("SELECT name FROM rainstorm.materialized_views").await, ["total", "v"]);
    cluster.refuses("SHOW DIFF v", "'v'").await;
}
