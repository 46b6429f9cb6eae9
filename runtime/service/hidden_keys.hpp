#pragma once
/// The keys of the hidden records, in which a partition stores its outbox, timers, effects, open
/// requests, tables and dead letters. These keys are part of the on-disk format.
///
/// A hidden key is `PARTITION/SECTION/NAME`, in the key namespace `hidden_kind`. The key contains
/// the partition's index, because a hidden record belongs to the partition that wrote the record,
/// whatever the hash of the key is. The sections from `timer` on are in the namespace
/// `ordered_kind` instead, so that a request can read their names by prefix (key_range.hpp).
///
/// OWNER is the result of owner_name(). TYPE, TABLE, SERIAL, STEP, POSITION and TICKET are numbers
/// of 16 hexadecimal digits.
///
/// | section | name                                    | value           |
/// |---------|-----------------------------------------|-----------------|
/// | tail    | CHANNEL                                 | ChannelPosition |
/// | head    | CHANNEL                                 | ChannelPosition |
/// | message | CHANNEL/NUMBER                          | StoredMessage   |
/// | inbox   | the channel, named after its sender     | ChannelPosition |
/// | serial  | WRITER, or empty for SERIAL             | ChannelPosition |
/// | effect  | SERVICE/EFFECT/TIME-NUMBER-WRITER       | StoredMessage   |
/// | dead    | ID                                      | StoredMessage   |
/// | barrier | NODE                                    | ChannelPosition |
/// | pause   | empty                                   | DeliveryPause   |
/// | log     | NODE                                    | ChannelPosition |
/// | park    | empty                                   | ParkRules       |
/// | summary | OWNER                                   | EntitySummary   |
/// | reply   | OWNER ID                                | StoredMessage   |
/// | ticket  | OWNER TICKET                            | OpenRequest     |
/// | timer   | OWNER TYPE NAME                         | StoredMessage   |
/// | sent    | OWNER TYPE NAME, 0, the effect's name   | ChannelPosition |
/// | request | OWNER ID                                | StoredMessage   |
/// | row     | TABLE and the row's key                 | the row         |
/// | job     | see procedures.hpp                      | StoredMessage   |
/// | awaited | OWNER STEP POSITION TYPE NAME, 0, TICKET| StoredMessage   |
/// | aside   | OWNER SERIAL                            | StoredMessage   |

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace understudy::entities {

/// The key namespace of hidden records. No entity type can have this name.
inline constexpr const char* hidden_kind = ".outbox";
/// The key namespace of the hidden records whose keys start with ordered_key_prefix.
inline constexpr const char* ordered_kind = ".ordered";

enum class section : unsigned char {
  tail,
  head,
  message,
  inbox,
  serial,
  effect,
  dead,
  barrier,
  pause,
  log,
  park,
  summary,
  reply,
  ticket,
  timer,
  sent,
  request,
  row,
  procedure,
  awaited,
  aside
};

/// One end of an ordered channel, written as `SERVICE/PARTITION/WRITER`. The sender names a channel
/// after the receiving partition, and the receiver names the channel after the sending partition.
struct channel_name {
  std::string service;
  std::uint32_t partition = 0;
  /// Identifies the replica that numbers the messages. 0 with leader-follower replication, where
  /// the log orders the messages of all leaders.
  std::uint64_t writer = 0;

  std::string text() const;
  /// Returns `SERVICE/PARTITION`.
  std::string group() const;
  static channel_name parse(std::string_view text);
};

struct hidden_key {
  std::uint32_t partition = 0;
  entities::section section = section::tail;
  std::string_view name;

  /// Returns the key under which the record is stored.
  std::string stored() const;
  /// Splits a stored key. Returns nullopt if the key does not belong to a hidden record of a known
  /// section. The result points into `stored_key`.
  static std::optional<hidden_key> parse(std::string_view stored_key);
};

/// Returns the partition of a hidden key that lacks the prefix of its key namespace.
std::uint32_t partition_of_hidden_key(std::string_view key);

/// Returns the name of message `number` in the section `message`.
std::string message_name(std::string_view channel, std::uint64_t number);
/// Returns `SERVICE/EFFECT`, the destination of the record `name` in the section `effect`.
std::string_view effect_destination(std::string_view name);

/// Returns the prefix of the names of the hidden records that belong to the entity `key` of the
/// type `entity`: both texts, each followed by a zero byte.
std::string owner_name(std::string_view entity, std::string_view key);
/// Returns `number` as 16 hexadecimal digits, which sort like the number.
std::string sortable_hex(std::uint64_t number);

}  // namespace understudy::entities
