#pragma once
/// The records that a replica has appended to its log, and that stay in memory until the disk has
/// stored them. Charges them to the node's memory account, and decides whether more may follow.
///
/// The senders' windows do not bound this memory. Suppose that the disk of node c hangs, and that
/// nodes a and b lead 64 partitions. They commit without node c, and each partition still sends c a
/// window of 4 MiB.
///
/// Only the local disk frees this memory, so it has a use of its own in the account. If it shared
/// the use of uncommitted writes, the leaders on each node could starve the followers there, and
/// all nodes would wait for each other.

#include "messages/ids.hpp"
#include "runtime/node/context.hpp"
#include "runtime/node/limits/memory_account.hpp"

#include <deque>

namespace understudy {

class log_backlog {
 public:
  explicit log_backlog(const node_context& node)
      : clock_(node.ports.clock),
        wait_max_(node.timing.request_timeout / 5),
        memory_(&node, memory_use::log_writes) {}

  /// Counts a record of `bytes` at `index`.
  void add(log_index index, std::size_t bytes);
  /// Forgets the records up to `durable`, and those after `last`, which were truncated.
  void release(log_index durable, log_index last);

  /// Returns true if the replica may append `bytes`. The last records of the node may overshoot the
  /// limit, so that records of any size get their turn.
  bool has_room(std::size_t bytes) const { return fits(bytes, 1); }
  /// Like has_room(), for the entries that a peer has sent. Remembers a refusal.
  bool accepts_from_peer(std::size_t bytes);
  /// Returns true from a refusal until its entries would fit. Peers should pause meanwhile.
  bool is_refusing();
  /// Returns true if the replica may accept a new write of `bytes`. New writes leave half of the
  /// room to those that peers have already accepted, and stop once the disk is so far behind that
  /// they would time out.
  bool admits_write(std::size_t bytes) const;
  /// Returns true if a snapshot may append its next chunk before the previous one is durable. A
  /// snapshot stops well before it would delay or crowd out the clients' writes.
  bool is_short() const;

 private:
  struct record {
    log_index index;
    std::size_t bytes;
    time_point appended_at;
  };

  /// Returns true if the node's logs use less than 1/`divisor` of their limit, or if `bytes` fit
  /// into the share of this replica.
  bool fits(std::size_t bytes, std::size_t divisor) const;

  std::shared_ptr<clock> clock_;
  duration wait_max_;  ///< The fifth of the timeout that the request_scheduler leaves to the disk.
  std::size_t refused_bytes_ = 0;
  std::deque<record> records_;
  memory_claim memory_;
};

}  // namespace understudy
