// The node's memory limit is divided like this:
//
//   | records | free: half for the account, half for what no claim counts |
//
// The *headroom* is the part of the limit that records may never use (rules::memory_headroom()), so
// it is all that is free on a *full* node. The account consists of one guaranteed share for each
// use, and of the pool. The shares are fixed. fit_to() resizes the pool after each measurement.

#include "runtime/node/limits/memory_account.hpp"

#include "runtime/node/context.hpp"
#include "runtime/node/limits/key_account.hpp"
#include "runtime/node/limits/memory_limit.hpp"

#include <algorithm>
#include <utility>

namespace understudy {

namespace {

/// The uses with a guaranteed share, which are all but the idempotency keys.
constexpr std::size_t guaranteed_use_count = memory_use_count - 1;

}  // namespace

const char* memory_use_name(memory_use use) {
  constexpr std::array names{"connections",      "peer_handshakes",
                             "http_handshakes",  "http_logins",
                             "http_bodies",      "http_responses",
                             "json_replies",     "frontend_handshakes",
                             "frontend_logins",  "frontend_buffers",
                             "waiting_requests", "replication",
                             "log_writes",       "links",
                             "replies",          "spans",
                             "idempotency_keys"};
  static_assert(names.size() == memory_use_count);
  return names[static_cast<std::size_t>(use)];
}

/// The guaranteed shares take half of the account of a node that is full of records.
memory_account::memory_account(std::uint64_t node_limit)
    : keys_(std::make_shared<key_account>()),
      node_limit_(node_limit),
      guaranteed_(rules::memory_headroom(node_limit) / 4 / guaranteed_use_count) {
  fit_to(node_limit);
}

/// The account gets half of `free_bytes`. The other half is for what no claim counts: the running
/// handler, the copies of a write in the logs, and freed memory that the allocator still keeps.
///
/// Two corrections apply:
/// - Idle connections and idempotency keys cause no copies. Once the account is larger than that of
///   a full node, it therefore also gets half of what they hold. Otherwise, those that date from
///   before the records grew would end up with the whole pool.
/// - Gaps between records may take half of the headroom for good (rules::memory_room()). Down to
///   there, the pool keeps the size that it has on a full node, so that large values stay readable.
void memory_account::fit_to(std::uint64_t free_bytes) {
  const std::uint64_t shares = guaranteed_use_count * guaranteed_;
  auto account_bytes = free_bytes / 2;

  // The first correction.
  const auto account_of_full_node = rules::memory_headroom(node_limit_) / 2;
  const auto surplus = account_bytes - std::min(account_bytes, account_of_full_node);
  account_bytes += std::min<std::uint64_t>(
      (held(memory_use::connections) + held(memory_use::idempotency_keys)) / 2, surplus);

  // The pool is what the guaranteed shares leave. On a full node, it is as large as the shares. By
  // the second correction, it stays that large for as long as the account has that much.
  pool_ = static_cast<std::int64_t>(account_bytes > 2 * shares ? account_bytes - shares
                                                               : std::min(account_bytes, shares));
}

std::size_t memory_account::size() const {
  return guaranteed_use_count * guaranteed_ + static_cast<std::size_t>(pool_.load());
}

std::size_t memory_account::bound(memory_use use) const {
  // Each bound is a fraction of the node's memory. Some also have a cap for large nodes.
  using enum memory_use;
  switch (use) {
    case peer_handshakes:
    case http_handshakes:
    case http_logins:
    case frontend_handshakes:
    case frontend_logins:
      return std::min<std::uint64_t>(rules::memory_headroom(node_limit_) / 10, 128u << 20);
    case http_bodies:
    case waiting_requests: return std::min<std::uint64_t>(node_limit_ / 16, 64u << 20);
    case http_responses:
    case frontend_buffers: return std::min<std::uint64_t>(node_limit_ / 8, 1u << 30);
    case connections:
    case log_writes:
    case json_replies: return node_limit_ / 8;
    case idempotency_keys:
    case links: return node_limit_ / 4;
    case replies: return node_limit_ / 16;
    case spans: return std::min<std::uint64_t>(node_limit_ / 64, 16u << 20);
    case replication: break;  // Each replica has a bound of its own.
  }
  return node_limit_;
}

std::size_t memory_account::left_for(memory_use use) const {
  // A use has its guaranteed share, and the part of the pool that no other use has borrowed.
  const auto by_others = borrowed_ - borrowed_part(use, held_[static_cast<std::size_t>(use)]);
  return guaranteed_ + static_cast<std::size_t>(std::max<std::int64_t>(pool_ - by_others, 0));
}

/// The keys may take the whole pool, except for a part that stays with the buffers. That part is
/// half of the pool of a full node.
std::size_t memory_account::key_share() const {
  const auto pool = static_cast<std::size_t>(pool_.load());
  const auto for_buffers = std::min(pool, guaranteed_use_count * guaranteed_ / 2);
  return std::clamp(pool - for_buffers, guaranteed_, bound(memory_use::idempotency_keys));
}

std::size_t memory_account::held(memory_use use) const {
  return static_cast<std::size_t>(held_[static_cast<std::size_t>(use)].load());
}

std::size_t memory_account::total_held() const {
  std::int64_t sum = 0;
  for (const auto& each : held_) sum += each;
  return static_cast<std::size_t>(sum);
}

/// Records that `use` holds `bytes` more, or fewer if the number is negative.
///
/// Needs no lock: each change of `borrowed_` follows from one atomic step of `held_`, so the
/// changes of several threads add up in any order.
void memory_account::add(memory_use use, std::int64_t bytes) {
  const auto before = held_[static_cast<std::size_t>(use)].fetch_add(bytes);
  const auto loan = borrowed_part(use, before + bytes) - borrowed_part(use, before);
  if (loan != 0) borrowed_ += loan;
}

/// Returns how much `use` borrows from the pool if it holds `bytes`.
std::int64_t memory_account::borrowed_part(memory_use use, std::int64_t bytes) const {
  // The keys have no guaranteed share.
  if (use == memory_use::idempotency_keys) return bytes;
  return std::max<std::int64_t>(bytes - static_cast<std::int64_t>(guaranteed_), 0);
}

std::shared_ptr<memory_account> memory_account_of(const node_context* node) {
  if (node != nullptr && node->memory->is_limited()) return node->memory->account();
  return std::make_shared<memory_account>(unlimited_account_bytes);
}

memory_claim::memory_claim(std::shared_ptr<memory_account> account, memory_use use)
    : account_(std::move(account)), use_(use), bound_(account_->bound(use)) {}

memory_claim::memory_claim(const node_context* node, memory_use use)
    : memory_claim(memory_account_of(node), use) {}

void memory_claim::set(std::size_t bytes) {
  if (bytes == bytes_) return;
  account_->add(use_, static_cast<std::int64_t>(bytes) - static_cast<std::int64_t>(bytes_));
  bytes_ = bytes;
}

std::size_t memory_claim::limit() const {
  const auto use_limit = use_ == memory_use::idempotency_keys
                             ? account_->key_share()
                             : std::min(bound_, account_->left_for(use_));

  // The claims of one use share its limit.
  const auto held_by_others = account_->held(use_) - bytes_;
  const auto own = use_limit - std::min(use_limit, held_by_others);
  return use_ == memory_use::replication ? std::max(own, replica_share_bytes) : own;
}

/// The idle sizes are estimates. A replica needs far more under load, when it fills the smallest
/// cache of log entries (partition_limits()).
std::uint64_t rules::memory_limit_min(std::size_t replicas) {
  constexpr std::uint64_t idle_node_bytes = 25u << 20;
  constexpr std::uint64_t idle_replica_bytes = 36u << 10;
  constexpr std::uint64_t entry_cache_bytes_min = 256u << 10;
  constexpr std::uint64_t replica_bytes =
      idle_replica_bytes + entry_cache_bytes_min + replica_share_bytes;

  // The headroom depends on the limit, so the limit is found by steps of one mebibyte.
  auto limit = idle_node_bytes;
  while (limit - memory_headroom(limit) <= idle_node_bytes + replicas * replica_bytes)
    limit += 1u << 20;
  return limit;
}

}  // namespace understudy
