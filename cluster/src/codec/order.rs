//! What rows are ordered by, and the first of them.

use rainstorm_engine::graph::{ChangelogMode, Emit, Ranking, SortKey, TopNSpec};
use rainstorm_proto::graph as proto;
use rainstorm_proto::graph::top_n::Ranking as Wire;

use super::graph::decode_changelog;
use super::{indices, to_wire};

pub(super) fn encode_keys(keys: &[SortKey]) -> Vec<proto::SortKey> {
    let key = |key: &SortKey| proto::SortKey {
        column: key.column as u32,
        descending: key.descending,
        nulls_first: key.nulls_first,
    };
    keys.iter().map(key).collect()
}

pub(super) fn decode_keys(keys: &[proto::SortKey]) -> Vec<SortKey> {
    let key = |key: &proto::SortKey| SortKey {
        column: key.column as usize,
        descending: key.descending,
        nulls_first: key.nulls_first,
    };
    keys.iter().map(key).collect()
}

pub(super) fn encode_top_n(spec: &TopNSpec) -> proto::TopN {
    let ranking = match spec.ranking {
        Ranking::RowNumber => Wire::RowNumber,
        Ranking::Rank => Wire::Rank,
        Ranking::DenseRank => Wire::DenseRank,
    };
    proto::TopN {
        keys: to_wire(&spec.keys),
        order_by: encode_keys(&spec.order_by),
        ranking: ranking.into(),
        offset: spec.offset,
        last: spec.last,
        numbered: spec.numbered,
        retracts: spec.input == ChangelogMode::Retract,
        r#final: spec.emit == Emit::Final,
        window: spec.window.map(|(column, _)| column as u32),
        over_after_ms: spec.window.map_or(0, |(_, after_ms)| after_ms),
    }
}

pub(super) fn decode_top_n(spec: &proto::TopN) -> TopNSpec {
    TopNSpec {
        keys: indices(&spec.keys),
        order_by: decode_keys(&spec.order_by),
        ranking: match spec.ranking() {
            Wire::RowNumber => Ranking::RowNumber,
            Wire::Rank => Ranking::Rank,
            Wire::DenseRank => Ranking::DenseRank,
        },
        offset: spec.offset,
        last: spec.last,
        numbered: spec.numbered,
        input: decode_changelog(spec.retracts),
        emit: if spec.r#final { Emit::Final } else { Emit::Changes },
        window: spec.window.map(|column| (column as usize, spec.over_after_ms)),
    }
}
