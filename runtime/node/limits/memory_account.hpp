#pragma once
/// The one account from which a node's buffers take their memory (after Restate's MemoryPool).
///
/// Independent budgets do not add up: each holds alone, and together they exceed the memory limit.
/// Here, each use of memory has a small guaranteed share, and borrows the rest from a common pool,
/// up to a bound of its own. The pool shrinks as the records grow.
///
/// A buffer reports its size through a memory_claim, and enforces the claim's limit in its own way:
/// it rejects work, or closes connections. Nobody waits for the pool, so nobody must be woken.
///
/// The account records what is held, even beyond a limit, because input is in memory before it can
/// be counted. Such an overdraft confines all uses to their guaranteed shares until it is repaid.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>

namespace understudy {

class key_account;
struct node_context;

/// The holders of memory. Each port has uses of its own, so that a flood at one port cannot take
/// the guaranteed share of another port.
enum class memory_use {
  connections,          ///< The state that even an idle client or watch has.
  peer_handshakes,      ///< Connections to `address` before their Hello.
  http_handshakes,      ///< Unfinished TLS handshakes.
  http_logins,          ///< Connections that must still log in.
  http_bodies,          ///< Request bodies, until the response.
  http_responses,       ///< Unsent responses and events.
  json_replies,         ///< Replies that wait to be encoded for HTTP.
  frontend_handshakes,  ///< Like `http_handshakes`, for a frontend such as the Redis port.
  frontend_logins,      ///< Like `http_logins`.
  frontend_buffers,     ///< The input, output and sessions of a frontend's clients.
  waiting_requests,     ///< Requests that wait for their turn.
  replication,          ///< Writes and requests that wait for other replicas.
  log_writes,           ///< Log records that wait for the disk.
  links,                ///< Frames that are queued for other nodes, or that have arrived early.
  replies,              ///< Replies that wait for a commit or for the network.
  spans,                ///< Spans that wait for the collector.
  idempotency_keys      ///< The keys of all replicas, with their replies. See key_share().
};
/// The number of values of memory_use.
inline constexpr std::size_t memory_use_count =
    static_cast<std::size_t>(memory_use::idempotency_keys) + 1;

/// What each replica may hold of `replication` or `log_writes`, so that a partition that is flooded
/// or lacks a quorum cannot stop the other partitions. rules::memory_limit_min() provides for these
/// bytes.
inline constexpr std::size_t replica_share_bytes = 64u << 10;

/// Returns the name of `use` in the status and the metrics.
const char* memory_use_name(memory_use use);

/// Counts the bytes of all uses. Thread-safe and lock-free.
class memory_account {
 public:
  /// Creates the account of an empty node whose memory limit is `node_limit` bytes.
  explicit memory_account(std::uint64_t node_limit);

  /// Fits the size to the `free_bytes` that the records and the rest of the process leave.
  void fit_to(std::uint64_t free_bytes);
  /// Returns the bytes that all uses may hold together: the guaranteed shares and the pool.
  std::size_t size() const;
  /// Returns the bytes that each buffer may hold whatever the others do.
  std::size_t guaranteed() const { return guaranteed_; }
  /// Returns the bytes that `use` may hold if memory is ample. For `connections`, the bound applies
  /// to each port, which turns it into a number of clients.
  std::size_t bound(memory_use use) const;
  /// Returns the bytes that the other uses leave for `use`, regardless of its bound.
  std::size_t left_for(memory_use use) const;
  /// Returns the bytes that the idempotency keys may hold. Keys stay for minutes, so their share
  /// does not depend on what the buffers hold at the moment. They borrow all of it from the pool.
  std::size_t key_share() const;
  /// Returns who holds the idempotency keys.
  key_account& keys() const { return *keys_; }
  /// Returns the bytes of all claims of `use`.
  std::size_t held(memory_use use) const;
  /// Returns the bytes of all claims.
  std::size_t total_held() const;

 private:
  friend class memory_claim;

  void add(memory_use use, std::int64_t bytes);
  std::int64_t borrowed_part(memory_use use, std::int64_t bytes) const;

  const std::shared_ptr<key_account> keys_;
  const std::uint64_t node_limit_;
  const std::size_t guaranteed_;
  std::atomic<std::int64_t> pool_{0};
  std::atomic<std::int64_t> borrowed_{0};  ///< What the uses hold beyond their guaranteed shares.
  std::array<std::atomic<std::int64_t>, memory_use_count> held_{};
};

/// The limit from which the buffers of a node without a memory limit derive their bounds.
inline constexpr std::uint64_t unlimited_account_bytes = std::uint64_t{8} << 30;

/// Returns the account of `node`. A null node, or a node without a limit, gets a new account.
std::shared_ptr<memory_account> memory_account_of(const node_context* node);

/// The bytes of one buffer in an account, until the claim is destroyed. One thread at a time may
/// use a claim. Several claims of the same use share its guarantee and its bound.
class memory_claim {
 public:
  /// Creates an empty claim in `account`, which must not be null.
  memory_claim(std::shared_ptr<memory_account> account, memory_use use);
  /// Creates an empty claim in the account of `node`. See memory_account_of().
  memory_claim(const node_context* node, memory_use use);
  memory_claim(const memory_claim&) = delete;
  memory_claim& operator=(const memory_claim&) = delete;
  ~memory_claim() { set(0); }

  /// Records that the buffer holds `bytes`, whether or not they fit.
  void set(std::size_t bytes);
  /// Grows the claim by `bytes`, whether or not they fit.
  void add(std::size_t bytes) { set(bytes_ + bytes); }
  /// Shrinks the claim by `bytes`, which must not exceed bytes().
  void remove(std::size_t bytes) { set(bytes_ - bytes); }

  /// Returns the bytes that the buffer has reported.
  std::size_t bytes() const { return bytes_; }
  /// Returns the bytes that the buffer may hold now, including bytes(). With `replication`, the
  /// result is at least the guaranteed share of one replica.
  std::size_t limit() const;
  /// Returns true if the buffer must shed load. Other claims can cause that by growing.
  bool is_exceeded() const { return bytes_ > 0 && bytes_ > limit(); }
  /// See memory_account::bound().
  std::size_t bound() const { return bound_; }
  /// Returns the account, which lives at least as long as the claim.
  const memory_account& account() const { return *account_; }

 private:
  const std::shared_ptr<memory_account> account_;
  const memory_use use_;
  const std::size_t bound_;
  std::size_t bytes_ = 0;
};

namespace rules {

/// Returns the smallest memory limit, a whole number of mebibytes, under which a node with
/// `replicas` replicas has room for records.
std::uint64_t memory_limit_min(std::size_t replicas);

}  // namespace rules

}  // namespace understudy
