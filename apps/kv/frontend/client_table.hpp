#pragma once
/// Owns the clients of the Redis frontend, and two lists of clients that need work: the ready
/// clients and the dirty clients.
///
/// A *ready* client has input, which the frontend's actor processes in its next pass over the
/// clients. A *dirty* client has output to write or must be closed. The actor serves the dirty
/// clients when it finishes handling its current message. Timers and requests refer to a client by
/// `client_id`, because the client may disconnect at any time.

#include "apps/kv/frontend/protocol/connection.hpp"
#include "apps/kv/scans/key_scan.hpp"
#include "runtime/core/timer.hpp"
#include "runtime/node/node_actor.hpp"
#include "runtime/node/sockets/socket_server.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

namespace kv {

using client_id = std::uint64_t;  ///< See accepted_socket::id.

/// The state of one Redis client. Each group of fields after `socket` is maintained by the class
/// named above the group.
struct redis_client {
  client_id id;
  connection protocol;
  std::shared_ptr<understudy::accepted_socket> socket;

  // client_table
  bool ready = false;
  bool dirty = false;
  // client_io
  bool is_active = true;       ///< True if the client has sent or read bytes in this second.
  bool was_congested = false;  ///< The value of output_congested() after the last write.
  std::uint32_t seconds_without_login = 0;
  /// The value of accepted_socket::overhead_bytes() when the client last had a login.
  std::int64_t overhead_at_login = 0;
  // backpressure
  bool throttled = false;
  // redis_broker
  /// The position of the reply to an INFO that waits for the key counts.
  std::optional<std::uint32_t> info_slot = {};
  std::uint32_t info_serial = 0;  ///< Distinguishes that INFO from earlier ones that timed out.
  // scan_scheduler
  std::unique_ptr<key_scan> scan = {};  ///< Set if the client's last command scans all keys.
  /// The position of the scanning command's reply in the client's reply queue.
  std::uint32_t scan_slot = 0;
  const command* scan_command = nullptr;
  understudy::time_point scan_started_at = {};
  understudy::request_result scan_result = {};  ///< `done` unless a SCAN request has failed.

  /// Returns true if the unsent replies exceed the limit at which the client's commands must wait.
  bool output_congested() const { return socket->unsent_bytes() > connection::output_pause_bytes; }
};

class client_table {
 public:
  /// Creates an empty client table. After request_iteration(), the table calls `run_iteration` in
  /// the broker's context to process the clients' input.
  client_table(understudy::node_actor& context, std::function<void()> run_iteration)
      : context_(context), run_iteration_(std::move(run_iteration)) {}

  redis_client& add(std::shared_ptr<understudy::accepted_socket> socket, session initial);
  /// Destroys `client`.
  void remove(redis_client& client) { clients_.erase(client_id{client.id}); }
  void clear() { clients_.clear(); }

  /// Returns the client with the given id, or null if the client has been removed.
  redis_client* find(client_id id) {
    const auto found = clients_.find(id);
    return found == clients_.end() ? nullptr : found->second.get();
  }

  /// Calls `f` for each client. `f` may remove that client.
  template <class F>
  void for_each(F f) {
    auto next = clients_.begin();
    while (next != clients_.end()) {
      auto& client = *next->second;
      ++next;
      f(client);
    }
  }

  /// Schedules one pass over the clients that have input, unless a pass is scheduled already. The
  /// pass runs after the broker has read all sockets that are readable now, so that the commands of
  /// these clients share a batch.
  void request_iteration();

  /// Queues `client` for the broker's next pass over the input, if the client has input and no
  /// batch of commands in flight.
  void mark_ready(redis_client& client);
  /// Delays the next iteration by a timer. A request takes several rounds of the event loop,
  /// and would otherwise wait for one long iteration in each of them.
  void pause_once() { pauses_ = true; }
  void mark_dirty(redis_client& client);

  /// Calls `f` with the list of clients that have input to process, and starts a new list. `f` must
  /// call clear_ready() for each client that `f` serves.
  template <class F>
  void consume_ready(F f) {
    consume(ready_, f);
  }
  static void clear_ready(redis_client& client) { client.ready = false; }

  /// Calls `f` for each client that has output to write or must be closed, and clears the client's
  /// `dirty` flag. `f` may remove that client.
  template <class F>
  void consume_dirty(F f) {
    consume(dirty_, [&](std::span<const client_id> ids) {
      for (const auto id : ids)
        if (auto* client = find(id)) {
          client->dirty = false;
          f(*client);
        }
    });
  }

 private:
  /// Empties `list` and then calls `f` with the removed client ids, so that `f` may append new ids
  /// to `list`. Reuses the memory of `list` if `f` appends nothing.
  template <class F>
  static void consume(std::vector<client_id>& list, F f) {
    auto ids = std::exchange(list, {});
    f(std::span<const client_id>{ids});
    if (!list.empty()) return;
    ids.clear();
    list = std::move(ids);
  }

  understudy::node_actor& context_;
  std::function<void()> run_iteration_;
  std::unordered_map<client_id, std::unique_ptr<redis_client>> clients_;
  std::vector<client_id> ready_;
  std::vector<client_id> dirty_;
  understudy::timer iteration_timer_;
  bool pauses_ = false;
};

}  // namespace kv
