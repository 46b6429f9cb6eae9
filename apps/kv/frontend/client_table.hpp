#pragma once
/// Owns the clients of the Redis frontend, and the two work lists that drive them.
///
/// A *ready* client has input for the next iteration of the broker. A *dirty* client has output to
/// write or must be closed, which happens at the end of the current message. Timers and requests
/// refer to a client by `client_id`, because the client may disconnect at any time.

#include "apps/kv/frontend/client_socket.hpp"
#include "apps/kv/frontend/protocol/connection.hpp"
#include "apps/kv/scans/key_scan.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <unordered_map>
#include <vector>

namespace kv {

struct client_id {
  int descriptor;
  std::uint64_t serial;  ///< Distinguishes clients that use the same descriptor in succession.
};

/// One client. Each group of fields after `socket` belongs to the named component.
struct redis_client {
  client_id id;
  connection protocol;
  client_socket socket;

  // client_table
  bool ready = false;
  bool dirty = false;
  // client_io
  bool write_retry_scheduled = false;
  // backpressure
  bool throttled = false;
  std::size_t accounted_input_bytes = 0;
  // scan_scheduler
  std::unique_ptr<key_scan> scan = {};  ///< Set if the client's last command scans all keys.
  std::uint32_t scan_slot = 0;          ///< The reply slot of that command.

  bool detached() const { return socket.current_state() == client_socket::state::detached; }
  /// Returns true if the unsent replies exceed the limit at which the client's commands must wait.
  bool output_congested() const { return socket.buffered_bytes() > connection::output_pause_bytes; }
};

class client_table {
 public:
  /// The table calls `run_iteration` in the broker's context after request_iteration().
  client_table(broker_context& context, std::function<void()> run_iteration)
      : context_(context), run_iteration_(std::move(run_iteration)) {}

  /// Adds a client for an accepted connection. `initial.id` must be unique.
  void add(caf::io::connection_handle handle, session initial);
  /// Frees the descriptor of a client whose socket has been detached. The id stays valid.
  void move_to_detached(redis_client& client);
  /// Destroys `client`.
  void remove(redis_client& client);
  void clear();

  /// Returns null if the client is gone.
  redis_client* find(client_id id);
  /// Returns null if the client is gone or detached.
  redis_client* find(caf::io::connection_handle handle);

  /// Calls `f` for each client that is not detached. `f` may remove that client.
  template <class F>
  void for_each_attached(F f) {
    for (const auto& client : by_descriptor_)
      if (client) f(*client);
  }
  std::vector<client_id> detached_ids() const;

  /// Schedules an iteration, unless one is scheduled already. The iteration runs after the broker
  /// has read all sockets that are readable now, so that their commands share a batch.
  void request_iteration();

  /// Adds `client` to the next iteration if the client has input and no batch in flight.
  void mark_ready(redis_client& client);
  void mark_dirty(redis_client& client);

  /// Calls `f` with the list of ready clients and starts a new list. `f` must call clear_ready()
  /// for each client that it serves.
  template <class F>
  void consume_ready(F f) {
    consume(ready_, f);
  }
  static void clear_ready(redis_client& client) { client.ready = false; }

  /// Calls `f` for each dirty client and clears the mark. `f` may remove that client.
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
  /// Lets `f` append to `list`. Reuses the list's memory if `f` appends nothing.
  template <class F>
  static void consume(std::vector<client_id>& list, F f) {
    auto ids = std::exchange(list, {});
    f(std::span<const client_id>{ids});
    if (!list.empty()) return;
    ids.clear();
    list = std::move(ids);
  }

  broker_context& context_;
  std::function<void()> run_iteration_;
  std::vector<std::unique_ptr<redis_client>> by_descriptor_;
  std::unordered_map<std::uint64_t, std::unique_ptr<redis_client>> detached_;  ///< By serial.
  std::vector<client_id> ready_;
  std::vector<client_id> dirty_;
  bool iteration_scheduled_ = false;
};

}  // namespace kv
