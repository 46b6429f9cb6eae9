#pragma once
/// Finds peers that have returned under new addresses, by asking the seeds (the option `--join`).
///
/// The poller sends a seed a Hello with `wantsAddresses`. The seed learns this node's address from
/// the Hello, and replies with the addresses that it knows. One seed is therefore enough for a
/// cluster in which every address has changed, although no view can be committed yet.

#include "runtime/live/net/links/dialer.hpp"
#include "runtime/live/net/links/link_hello.hpp"
#include "runtime/live/net/links/peer_directory.hpp"

#include <caf/actor.hpp>

#include <map>
#include <optional>
#include <vector>

namespace understudy {

/// The outcome of one question. Without a rejection and addresses, the seed was unreachable.
struct seed_answered {
  std::string seed;
  std::optional<link_rejection> rejection = {};
  std::map<node_id, std::string> addresses = {};
};

/// Belongs to the link broker. Not thread-safe.
class seed_poller {
 public:
  /// `address` is this node's own address. `thread` must outlive the calls of poll().
  seed_poller(std::vector<endpoint> seeds, endpoint address, io_thread& thread,
              dial_options options);

  /// Asks the next seed if a question is due, and posts seed_answered to `broker`. Call while a
  /// link is down. The interval between two questions grows from 250 ms to 8 s.
  void poll(const node_ptr& node, const caf::actor& broker);
  /// Allows the next question. Call for each seed_answered.
  void on_answered() { is_asking_ = false; }

 private:
  std::vector<endpoint> seeds_;
  endpoint address_;
  io_thread& thread_;
  dial_options options_;
  std::size_t questions_ = 0;
  time_point next_question_at_;
  bool is_asking_ = false;
};

/// Builds the reply of a seed whose own address is `address`.
frame make_peer_addresses(const node_context& self, const endpoint& address,
                          const peer_directory& directory);

}  // namespace understudy
