#pragma once
/// The transactional outbox of one partition, during one request: reads and writes the hidden
/// records (hidden_keys.hpp) through the request's record_view, so that they are committed with the
/// request's other changes.
///
/// A channel is a FIFO queue from this partition to one receiving partition. Messages are numbered
/// from 1. Only the channel's writer changes the tail, and only the relay changes the head, so
/// concurrent replicas never assign one number twice.

#include "actors/entity/dispatch_environment.hpp"
#include "actors/entity/work/stored_record.hpp"
#include "runtime/service/hidden_keys.hpp"

#include <functional>
#include <string>
#include <vector>

namespace understudy::entities {

/// An upper bound for the bytes that the hidden records add to the body of one message.
inline constexpr std::size_t message_overhead_bytes = 768;

/// The record in the section `serial` that holds the last result of next_sequence_number().
inline constexpr std::string_view sequence_counter_name = "sequence";

/// Throws `rejected`, with a text that starts with `subject`, if `bytes` exceeds `bytes_max`.
void check_size(std::string_view subject, std::size_t bytes, std::size_t bytes_max);
/// Copies the fields by which a sender recognizes its send, and with which it can repeat the send.
void copy_marks(message::StoredMessage::Reader from, message::StoredMessage::Builder to);

/// Returns true if the message `sent` was sent after the message at `last`.
///
/// The comparison uses the time before the number. A sender that was restored from an older backup
/// reuses numbers, but its clock has moved on, so its new messages do not look like duplicates.
bool is_after(message::StoredMessage::Reader sent, message::ChannelPosition::Reader last);

class outbox {
 public:
  /// Sets all fields of a message except its number, creation time and offset.
  using message_filler = std::function<void(message::StoredMessage::Builder)>;

  outbox(dispatch_environment& environment, record_view& records)
      : environment_(environment), records_(records), partition_(records.partition().index) {}

  record_view& records() const { return records_; }
  const dispatch_environment& environment() const { return environment_; }

  record_bytes get(section part, std::string_view name) const;
  void put(section part, std::string_view name, std::string value);
  void erase(section part, std::string_view name);
  /// Returns the first `count_max` names of an ordered section that start with `prefix` and are
  /// greater than `after`.
  std::vector<std::string> names(section part, std::string_view prefix, std::string_view after,
                                 std::size_t count_max) const;
  /// Returns the first `count_max` names of an ordered section within `range`, a range of names.
  std::vector<std::string> names(section part, const key_range& range, std::size_t count_max) const;
  /// Returns the total size of the records that this object has written.
  std::size_t written_bytes() const { return written_bytes_; }

  /// Returns a number that is unique in this partition, and higher than all stored ones. They
  /// follow the clock, so a partition that was restored from a backup does not repeat them. Needs
  /// leader-follower replication, and a call of save_serial() before the request ends.
  std::uint64_t next_serial();
  void save_serial();
  /// Returns the number for the next send that runs in order: the larger of the last number plus
  /// one and the time in microseconds. One counter serves the whole partition, so it outlasts an
  /// entity's erase(). Needs leader-follower replication.
  std::uint64_t next_sequence_number();
  /// Calls `write`, which writes through `other` to the same view, as if `other` were this object.
  void write_through(outbox& other, kj::FunctionParam<void()> write);

  /// Appends a message to the channel to partition `to` of `to_service`.
  void send(std::string_view to_service, std::uint32_t to, const message_filler& fill);
  /// Returns true if this node knows the service of the sender of `pending`.
  bool can_answer(message::StoredMessage::Reader pending) const;
  /// Sends the answer to `pending`, for which can_answer() must hold. `set_result` writes the
  /// outcome.
  void answer(message::StoredMessage::Reader pending, const message_filler& set_result);
  /// Stores a message for `destination`, a result of destination_of_effect().
  /// @returns the name of the effect's record.
  std::string start_effect(const std::string& destination, const message_filler& fill);
  /// Returns how many attempts of the effect `name`, whose record is `pending`, may have started.
  std::uint64_t started_attempts(std::string_view name,
                                 message::StoredMessage::Reader pending) const;
  void count_started_attempt(std::string_view name, message::StoredMessage::Reader pending);
  /// Erases the effect `name`, whose record is `pending`, with everything that refers to it.
  void erase_effect(std::string_view name, message::StoredMessage::Reader pending);
  /// Stores a copy of `failed` as the dead letter of `work`.
  /// @returns the dead letter's id.
  std::string add_dead_letter(work_id work, message::StoredMessage::Reader failed,
                              std::string_view failure, bool has_crashed = false);

  /// Publishes `content` once the request is committed.
  void report(work_report content);
  /// Lets `to` continue the trace of `from`, unless tracing is off.
  void copy_trace(message::StoredMessage::Reader from, message::StoredMessage::Builder to) const;

  /// Returns the oldest messages of `channel`, up to `count_max` and the size of one batch.
  std::vector<record_bytes> oldest_messages(std::string_view channel, std::size_t count_max) const;
  /// Erases the messages of `channel` that are not after `through`.
  /// @returns false if nothing has changed.
  bool acknowledge(std::string_view channel, message::ChannelPosition::Reader through);
  /// Throws invariant_violation unless `channel` has the messages between its head and its tail.
  /// With several writers, a replica may lack some.
  void check_invariants(std::string_view channel) const;

 private:
  /// Advances the position `name` in the section `part` for a new message, and returns the
  /// serialized message.
  std::string next_message(section part, const std::string& name, const message_filler& fill);

  dispatch_environment& environment_;
  record_view& records_;
  std::uint32_t partition_;
  std::size_t written_bytes_ = 0;
  std::uint64_t unsaved_serial_ = 0;
  log_token log_token_;
};

/// Returns the name of the record of a timer, or the prefix of the names in the section `sent` for
/// the effects with this type and name. `owner` is a result of owner_name().
std::string timer_name(std::string_view owner, std::uint64_t type, std::string_view name);
/// Appends the random `nonce` to the id of an effect, which another cluster may have chosen too. An
/// outside system would take the second effect for a repetition. Appends nothing for 0.
std::string with_nonce(std::string id, std::uint64_t nonce);
/// Returns the name of the queue of an effect: `SERVICE/EFFECT`, `SERVICE/ACTOR`, or with a `node`
/// `SERVICE/ACTOR[NODE]`. Each node has its own queue, so that a dead node delays no other.
std::string destination_of_effect(receiver_name to, std::string_view node);
/// Returns the receiver in a result of destination_of_effect(). It points into `destination`.
receiver_name receiver_of_destination(std::string_view destination);
/// Returns the name of the effect's record to which the name `sent` in the section `sent` refers.
std::string_view effect_of_sent(std::string_view sent);

void set_address(message::EntityAddress::Builder address, receiver_name receiver,
                 std::string_view key);
/// Returns the name of an entity or effect for people, such as `account[ann]`.
std::string describe(message::EntityAddress::Reader address);
/// Cuts the text of a failure or a log line to 1 KiB.
std::string shortened(std::string_view text);

/// Returns the partition that stores the dead letter `id`, or nullopt if `id` is malformed.
std::optional<std::uint32_t> partition_of_dead_letter(std::string_view id);

}  // namespace understudy::entities
