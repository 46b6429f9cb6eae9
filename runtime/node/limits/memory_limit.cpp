// The class limits three things, in the order of this file:
//
// - Records. A write needs *room* on each of its replicas: the bytes that are left below the limit
//   minus the headroom. See find_shortage().
// - Idempotency *keys*, which replicas keep so that a retry does not run twice. They have a share
//   of the memory, of which one user may not take all. See find_full_key_share().
// - Replies that wait for a commit or for the network. See reply_room().
//
// Measuring the memory is costly, so the decisions use the latest `sample_`.

#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The bytes of writes after which the node measures again. Smaller writes need only positive room.
constexpr std::uint64_t measure_interval_bytes = 256u << 10;
/// The memory that a write takes in addition to its keys and values.
constexpr std::uint64_t write_overhead_bytes = 128;
/// The number of copies of a write that exist while the write is replicated.
constexpr std::uint64_t copies_per_write = 4;
/// The largest reply that always fits, while the waiting replies exceed their limit by less than
/// their bound. Such a reply is also too small to be tracked.
constexpr std::size_t small_reply_bytes = 16u << 10;
/// The largest reply that always fits beyond that point.
constexpr std::size_t tiny_reply_bytes = 512;
/// Bounds the sizes that a peer reports, so that sums of sizes cannot overflow.
constexpr std::int64_t reported_bytes_max = std::int64_t{1} << 60;

std::int64_t signed_bytes(std::uint64_t bytes) {
  return static_cast<std::int64_t>(std::min<std::uint64_t>(bytes, reported_bytes_max));
}

/// Returns true if a node with `room` and `limit` can take `write`.
bool has_room_for(const memory_request& write, std::int64_t room, std::uint64_t limit) {
  if (write.is_background) room += signed_bytes(rules::memory_headroom(limit) / 4);
  const bool is_small = write.bytes < measure_interval_bytes;
  const auto needed = is_small ? 0 : signed_bytes(copies_per_write * write.bytes);
  return room > needed;
}

std::string shortage_text(const std::string& node, std::uint64_t limit) {
  return "the write does not fit into the memory limit of node " + node + " (" +
         mebibytes_text(limit) + "); delete data or raise memory_max: reads and deletes still work";
}

}  // namespace

namespace rules {

std::uint64_t memory_headroom(std::uint64_t limit) {
  constexpr std::uint64_t fixed_bytes = 48u << 20;
  return std::min(limit / 2, fixed_bytes + limit / 8);
}

std::int64_t memory_room(const memory_sample& sample) {
  const auto headroom = memory_headroom(sample.limit);
  return std::min(signed_bytes(sample.limit - headroom) - signed_bytes(sample.used),
                  signed_bytes(sample.limit - headroom / 2) - signed_bytes(sample.resident));
}

std::uint64_t usable_key_bytes(const memory_report& node, bool is_delete) {
  if (is_delete) return node.key_share;
  const auto room = static_cast<std::uint64_t>(std::max<std::int64_t>(node.room, 0));

  // The keys may take half of what they and the room make up together. A node that is full of
  // records has no room, but accepts overwrites, and so needs a minimum for their keys.
  const auto half = std::max(node.keys / 2 + room / 2, memory_headroom(node.limit) / 16);
  return std::min(node.key_share - node.key_share / 16, half);
}

bool has_room_for_key(std::uint64_t held, std::uint64_t usable, const held_keys& owned,
                      key_kind kind) {
  if (held >= usable) return false;
  const bool ignores_replies = kind == key_kind::temporary || kind == key_kind::small;
  const auto counted = [&](const key_usage& keys) {
    const auto bytes = ignores_replies ? keys.bytes_without_large_replies : keys.bytes;
    return std::min(static_cast<std::uint64_t>(bytes), held);
  };
  const auto of_user = counted(owned.of_user);
  const share_usage usage{counted(owned.of_end_user.value_or(owned.of_user)), of_user};

  // The user may hold four times what is free, but only as much as is free for an optional reply.
  const auto left_by_others = usable - held + of_user;
  const auto user_share =
      kind == key_kind::optional_reply ? left_by_others / 2 : left_by_others - left_by_others / 5;
  return room_in_share(user_share, usage, owned.of_end_user.has_value()) > 0;
}

}  // namespace rules

std::string mebibytes_text(std::uint64_t bytes) {
  return std::to_string(bytes >> 20) + " MiB";
}

memory_limit::memory_limit()
    : sample_{.limit = unlimited_account_bytes}, status_{{.limit = UINT64_MAX}} {}

memory_limit::memory_limit(std::string node, std::shared_ptr<memory_probe> probe)
    : node_(std::move(node)),
      probe_(std::move(probe)),
      sample_(probe_->sample()),
      status_{sample_} {}

/// Samples the memory of the process, and fits the account of the buffers to the result.
void memory_limit::measure() {
  unmeasured_bytes_ = 0;
  sample_ = probe_->sample();

  // Near the limit, the probe may return free memory to the system, so the sample is repeated.
  const auto is_scarce = sample_.resident + rules::memory_headroom(sample_.limit) >= sample_.limit;
  probe_->set_scarce(is_scarce);
  if (is_scarce) sample_ = probe_->sample();

  // The buffers may use what the records leave. Other resident memory that no buffer has claimed
  // is just as unavailable to them, so it counts like the records.
  const auto claimed = std::min<std::uint64_t>(account_->total_held(), sample_.resident);
  const auto unclaimed = std::max(sample_.resident - claimed, sample_.records);
  account_->fit_to(sample_.limit - std::min(sample_.limit, unclaimed));
}

/// Returns true if the peer has less memory than this node. The limits of machines of the same type
/// differ slightly, so a difference of up to a 32nd does not count.
bool memory_limit::is_smaller(const peer_memory& other) const {
  return other.reported.limit < sample_.limit - sample_.limit / 32;
}

/// Returns the room that this node assumes for a peer.
///
/// A peer's reported room shrinks only when the peer applies the writes, which may be much later.
/// A peer of the same size is protected by this node's own limit. For a smaller peer, the result is
/// at most the room that it would have with this node's records. That also holds while it is down.
std::int64_t memory_limit::room_of(const peer_memory& other) const {
  const auto& reported = other.reported;
  const auto own_room = other.is_up ? reported.room : reported_bytes_max;
  if (!is_smaller(other)) return own_room;
  return std::min(own_room,
                  reported.room + signed_bytes(reported.records) - signed_bytes(sample_.records));
}

std::optional<std::string> memory_limit::find_shortage(const memory_request& write) {
  if (!is_limited()) return std::nullopt;
  unmeasured_bytes_ += write.bytes + write_overhead_bytes;
  // Measure before each rejection, so that the write after a delete succeeds.
  if (unmeasured_bytes_ >= measure_interval_bytes || room() <= 0) measure();
  if (!has_room_for(write, room(), sample_.limit)) return shortage_text(node_, sample_.limit);

  // A replica cannot refuse a replicated write, so its peers must do that for it.
  for (const auto& other : peers_)
    if (!has_room_for(write, room_of(other), other.reported.limit) && write.is_replica(other.id))
      return shortage_text(other.name, other.reported.limit);
  return std::nullopt;
}

/// Like the records, this node's keys have to fit into a smaller peer, even while that peer is
/// down or stalled.
std::optional<std::string> memory_limit::find_full_key_share(const key_request& key) const {
  if (!is_limited()) return std::nullopt;
  const auto owned_here = account_->keys().usage_of(key.holder);
  const auto has_room = [&](std::uint64_t held, const memory_report& node) {
    auto owned = owned_here;
    // The user may have flooded a peer through partitions that this node does not store.
    const auto largest = share_id::first_number_of(node.largest_key_user);
    if (largest == share_id::first_number_of(key.holder.user))
      owned.of_user.bytes = std::max(owned.of_user.bytes, signed_bytes(node.largest_user_keys));
    return rules::has_room_for_key(held, rules::usable_key_bytes(node, key.is_delete), owned,
                                   key.kind);
  };
  const auto own = report();
  if (!has_room(own.keys, own)) return node_;
  for (const auto& other : peers_) {
    // Assume the keys that a running peer has reported. Assume this node's keys for a smaller peer,
    // if they are more.
    const auto keys =
        std::max(other.is_up ? other.reported.keys : 0, is_smaller(other) ? own.keys : 0);
    if (!has_room(keys, other.reported) && key.is_replica(other.id)) return other.name;
  }
  return std::nullopt;
}

std::string memory_limit::poll() {
  if (!is_limited()) return {};
  release_delivered_replies();
  measure();

  // Publish the status for the other threads.
  memory_status next{sample_, room() <= 0};
  for (const auto& other : peers_)
    if (other.is_up && room_of(other) <= 0)
      next.exhausted_peers += (next.exhausted_peers.empty() ? "" : ", ") + other.name;
  {
    const std::lock_guard lock{status_mutex_};
    status_ = std::move(next);
  }
  // Hysteresis: at the limit, the room changes its sign with every few writes and deletes.
  const auto threshold = reported_exhausted_ ? rules::memory_headroom(sample_.limit) / 8 : 0;
  const bool exhausted = room() <= signed_bytes(threshold);
  if (exhausted == reported_exhausted_) return {};
  reported_exhausted_ = exhausted;

  const auto use = " (" + mebibytes_text(sample_.used) + " of " + mebibytes_text(sample_.limit);
  if (!exhausted) return node_ + " is below its memory limit again" + use + ")";
  return node_ + " has reached its memory limit" + use +
         ", the rest is headroom) and rejects writes that add data; delete data or raise "
         "memory_max";
}

memory_report memory_limit::report() const {
  return {.limit = sample_.limit,
          .room = room(),
          .records = sample_.records,
          .keys = account_->held(memory_use::idempotency_keys),
          .key_share = account_->key_share()};
}

memory_report memory_limit::report_for_peers(std::int64_t now_ms) const {
  const auto& keys = account_->keys();
  auto own = report();

  // Leave out the keys of stalled replicas. A follower that applies no entries never removes its
  // keys, so their report would stop the leader's keyed writes for ever. Such a follower adds no
  // keys either, so the leader may ignore it like a follower that is down.
  own.keys -= std::min<std::uint64_t>(own.keys, keys.stalled_bytes(now_ms));
  own.largest_key_user = keys.largest_user();
  own.largest_user_keys =
      std::min<std::uint64_t>(own.keys, keys.usage_of({own.largest_key_user}).of_user.bytes);
  return own;
}

void memory_limit::on_peer_report(node_id id, const std::string& name,
                                  const memory_report& reported) {
  auto found = std::ranges::find(peers_, id, &peer_memory::id);
  if (found == peers_.end()) found = peers_.insert(found, {id, name, {}});
  found->reported = reported;
  found->reported.room = std::clamp(reported.room, -reported_bytes_max, reported_bytes_max);
  found->is_up = true;
}

std::uint64_t memory_limit::smallest_limit(
    const std::function<bool(node_id)>& stores_records) const {
  auto smallest = sample_.limit;
  for (const auto& each : peers_)
    if (stores_records(each.id)) smallest = std::min(smallest, each.reported.limit);
  return smallest;
}

void memory_limit::on_peer_down(node_id id) {
  if (const auto found = std::ranges::find(peers_, id, &peer_memory::id); found != peers_.end())
    found->is_up = false;
}

void memory_limit::on_peer_removed(node_id id) {
  std::erase_if(peers_, [id](const peer_memory& each) { return each.id == id; });
}

/// Small records take up to three times their size in a snapshot. All partitions of the node may
/// load snapshots at the same time, so the room must also hold all records of the node.
bool memory_limit::fits_second_copy(std::uint64_t snapshot_bytes) {
  if (!is_limited()) return true;
  measure();
  return rules::memory_room(sample_) > signed_bytes(std::max(3 * snapshot_bytes, sample_.records));
}

void memory_limit::release_free_memory() {
  if (is_limited()) probe_->release_free_memory();
}

memory_status memory_limit::status() const {
  const std::lock_guard lock{status_mutex_};
  return status_;
}

std::size_t memory_limit::buffer_bytes(std::size_t usual) const {
  return std::min<std::uint64_t>(usual, status().sample.limit / 16);
}

std::size_t memory_limit::request_bytes(std::size_t usual) const {
  return std::min<std::uint64_t>(usual,
                                 std::max<std::uint64_t>(status().sample.limit / 25, 8u << 20));
}

void memory_limit::track_replies(const std::vector<frame>& replies) {
  if (!is_limited()) return;
  const auto is_large = [](const frame& each) { return each.size() >= small_reply_bytes; };
  if (std::ranges::any_of(replies, is_large)) release_delivered_replies();
  for (const auto& each : replies) {
    if (!is_large(each)) continue;
    replies_.emplace_back(each, next_reply_ticket_++);
    reply_memory_.add(each.size());
  }
}

std::size_t memory_limit::reply_room(share_id holder, std::size_t batch_bytes) {
  if (!is_limited()) return SIZE_MAX;
  const auto bytes_max = reply_memory_.limit();
  const auto bound = reply_memory_.bound();

  // Memory is ample if the account does not hold the replies below their bound. Looking for
  // delivered replies takes time, so it happens only if memory is not ample, or the limit is near.
  const bool is_ample = bytes_max == bound;
  if (!is_ample || reply_memory_.bytes() + batch_bytes >= bytes_max) release_delivered_replies();
  const auto held = reply_memory_.bytes() + batch_bytes;
  if (is_ample && held < bytes_max) return SIZE_MAX;

  // Memory is short. The reply may take what is left, or the user's part of the reserve. A small
  // reply always fits.
  const auto left = bytes_max - std::min(bytes_max, held);
  const auto always_allowed = held < bytes_max + bound ? small_reply_bytes : tiny_reply_bytes;
  return std::max({left, reply_reserve_.room(holder, bytes_max), always_allowed});
}

void memory_limit::use_reply_reserve(share_id holder, std::size_t bytes) {
  if (bytes > small_reply_bytes) reply_reserve_.add(holder, bytes, next_reply_ticket_);
}

/// Stops counting the tracked replies that have reached their receiver.
void memory_limit::release_delivered_replies() {
  std::erase_if(replies_, [this](const auto& tracked) {
    const auto& [each, ticket] = tracked;
    // A frame that only this list refers to has been sent or received.
    if (each.is_shared()) return false;
    reply_reserve_.release(ticket, ticket);
    reply_memory_.remove(each.size());
    return true;
  });
}

}  // namespace understudy
