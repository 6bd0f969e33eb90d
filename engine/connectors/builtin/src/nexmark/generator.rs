//! Generates the columns of events from their numbers.

use arrow::array::ArrayRef;
use arrow::datatypes::{DataType, TimeUnit};

use super::config::Config;
use super::selection::Selection;
use super::{Kind, auction, bid, person};
use crate::random::{RandomStream, below};

/// Of every [`ROUND`] events the first is a person, then come auctions, then bids.
pub(super) const ROUND: u64 = 50;
/// The number of auctions of a round.
pub(super) const AUCTIONS: u64 = 3;

const FIRST_PERSON: u64 = 1000;
const FIRST_AUCTION: u64 = 1000;
/// How far chosen ids may exceed the newest one, so that some refer to future events.
const LEAD: u64 = 10;
const ACTIVE_PEOPLE: u64 = 1000;
pub(super) const AUCTIONS_IN_FLIGHT: u64 = 100;
/// The distance between hot ids.
const HOT_EVERY: u64 = 100;

/// A column of one type of events.
pub(super) struct Column {
    pub(super) name: &'static str,
    pub(super) data_type: DataType,
    pub(super) generate: fn(&Generator, &Selection) -> ArrayRef,
}

pub(super) const BIGINT: DataType = DataType::Int64;
pub(super) const VARCHAR: DataType = DataType::Utf8View;
pub(super) const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Millisecond, None);

/// Returns the columns of a type of events.
pub(super) fn columns(kind: Kind) -> &'static [Column] {
    match kind {
        Kind::Person => person::COLUMNS,
        Kind::Auction => auction::COLUMNS,
        Kind::Bid => bid::COLUMNS,
    }
}

/// The purpose of each stream of random numbers.
#[derive(Debug, Clone, Copy)]
pub(super) enum Stream {
    Name,
    Email,
    CreditCard,
    City,
    State,
    PersonExtra,
    ItemName,
    Description,
    InitialBid,
    Reserve,
    Length,
    Seller,
    Category,
    AuctionExtra,
    Auction,
    Bidder,
    Price,
    Channel,
    BidExtra,
}

/// Generates values from event numbers.
#[derive(Debug, Clone)]
pub(super) struct Generator {
    pub(super) config: Config,
}

impl Generator {
    /// Returns the random stream for one purpose.
    pub(super) fn draws(&self, stream: Stream) -> RandomStream {
        RandomStream::new(self.config.seed, stream as u64)
    }

    /// Generates the column of event times.
    pub(super) fn times(&self, events: &Selection) -> ArrayRef {
        events.times(|event| self.config.time_ms(event))
    }
}

/// Returns the newest person's number at an event.
#[inline]
fn last_person(event: u64) -> u64 {
    event / ROUND
}

/// Returns the newest auction's number at an event.
#[inline]
fn last_auction(event: u64) -> u64 {
    // The first event of a round is a person, at which the newest auction is the last round's.
    let in_round = (event % ROUND).min(AUCTIONS);
    (event / ROUND * AUCTIONS + in_round).saturating_sub(1)
}

/// Returns the id of the person that `event` creates.
#[inline]
pub(super) fn person_id(event: u64) -> u64 {
    FIRST_PERSON + last_person(event)
}

/// Returns the id of the auction that `event` creates.
#[inline]
pub(super) fn auction_id(event: u64) -> u64 {
    FIRST_AUCTION + last_auction(event)
}

/// Returns the hot person at an event, `shift` ids after a multiple of `HOT_EVERY`.
#[inline]
pub(super) fn hot_person(event: u64, shift: u64) -> u64 {
    FIRST_PERSON + last_person(event) / HOT_EVERY * HOT_EVERY + shift
}

/// Returns the hot auction at an event.
#[inline]
pub(super) fn hot_auction(event: u64) -> u64 {
    FIRST_AUCTION + last_auction(event) / HOT_EVERY * HOT_EVERY
}

/// Picks a random active person.
#[inline]
pub(super) fn any_person(event: u64, bits: u64) -> u64 {
    let people = last_person(event) + 1;
    let active = people.min(ACTIVE_PEOPLE);
    FIRST_PERSON + people - active + below(bits, active + LEAD)
}

/// Picks a random open auction.
#[inline]
pub(super) fn any_auction(event: u64, bits: u64) -> u64 {
    let newest = last_auction(event);
    let oldest = newest.saturating_sub(AUCTIONS_IN_FLIGHT);
    FIRST_AUCTION + oldest + below(bits, newest - oldest + 1 + LEAD)
}
