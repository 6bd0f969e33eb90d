//! The flags that limit the statements that run at the same time.

use std::ffi::OsString;
use std::num::NonZero;

use clap::Args;
use rainstorm_sql_service::{QueryLimits, Quota};

#[derive(Debug, Clone, Args)]
pub(crate) struct LimitFlags {
    /// Limit on the bounded queries that run at the same time; an eighth is reserved for admins
    #[arg(long = "query-limit", value_name = "N", value_parser = limit)]
    #[arg(default_value_t = QueryLimits::default().queries.total)]
    queries: usize,
    /// Limit on the bounded queries of one user
    #[arg(long = "user-query-limit", value_name = "N", value_parser = limit)]
    #[arg(default_value_t = QueryLimits::default().queries.per_user)]
    user_queries: usize,
    /// Limit on open subscriptions and unbounded queries; an eighth is reserved for admins
    #[arg(long = "subscription-limit", value_name = "N", value_parser = limit)]
    #[arg(default_value_t = QueryLimits::default().subscriptions.total)]
    subscriptions: usize,
    /// Limit on the subscriptions and unbounded queries of one user
    #[arg(long = "user-subscription-limit", value_name = "N", value_parser = limit)]
    #[arg(default_value_t = QueryLimits::default().subscriptions.per_user)]
    user_subscriptions: usize,
}

impl LimitFlags {
    pub(crate) fn limits(&self) -> QueryLimits {
        QueryLimits {
            queries: Quota { total: self.queries, per_user: self.user_queries },
            subscriptions: Quota { total: self.subscriptions, per_user: self.user_subscriptions },
        }
    }

    /// Returns the flags that give a child process the same limits.
    pub(crate) fn flags(&self) -> [OsString; 4] {
        [
            format!("--query-limit={}", self.queries),
            format!("--user-query-limit={}", self.user_queries),
            format!("--subscription-limit={}", self.subscriptions),
            format!("--user-subscription-limit={}", self.user_subscriptions),
        ]
        .map(OsString::from)
    }
}

fn limit(text: &str) -> Result<usize, &'static str> {
    text.parse().map(NonZero::<usize>::get).map_err(|_| "expected a number greater than 0")
}
