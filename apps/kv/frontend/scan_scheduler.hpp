#pragma once
/// Executes the commands that scan all keys (KEYS, RANDOMKEY) as a series of SCAN requests.
///
/// The scheduler serves the scanning clients round-robin and bounds the SCAN requests in flight,
/// because a partition's leader serves no other request while executing a SCAN. Each request has a
/// batch of its own, so that the replies to other clients do not wait for the scan. The final reply
/// is written in chunks, at the pace at which the client reads.

#include "apps/kv/frontend/client_table.hpp"
#include "apps/kv/frontend/command_meter.hpp"
#include "apps/kv/frontend/redis_options.hpp"
#include "apps/kv/frontend/request_batcher.hpp"

#include <deque>

namespace kv {

class scan_scheduler {
 public:
  scan_scheduler(understudy::node_actor& context, client_table& clients, request_batcher& batcher,
                 command_meter& meter, const redis_options& options, std::uint32_t partitions);

  /// Creates the key scan for a client's KEYS or RANDOMKEY command. `slot` is the position of the
  /// command's reply in the client's reply queue.
  void create(redis_client& client, std::uint32_t slot,
              std::span<const std::string_view> arguments);

  /// Schedules the client's KEYS or RANDOMKEY scan, if the client has such a scan and all earlier
  /// commands of the client have replies.
  void start_if_due(redis_client& client) {
    if (is_running(client)) enqueue(client);
  }

  /// Submits SCAN requests up to the limit on SCAN requests in flight. The request batcher must
  /// hold no unsubmitted commands.
  void submit_requests();

  /// Handles the outcome of a SCAN request. The client may have disconnected.
  void on_outcome(client_id id, const understudy::outcome& outcome);

  /// Schedules the next chunk of a finished scan's reply, if the previous chunk has been sent.
  void continue_reply(redis_client& client);

 private:
  static bool is_running(redis_client& client) {
    return client.scan && client.protocol.busy() &&
           client.protocol.replies().oldest_pending() == client.scan_slot;
  }
  static bool is_replying(redis_client& client) {
    return is_running(client) && client.scan->is_done();
  }
  void enqueue(redis_client& client);
  void write_chunk(redis_client& client);

  understudy::node_actor& context_;
  client_table& clients_;
  request_batcher& batcher_;
  command_meter& meter_;
  std::uint32_t partitions_;
  std::size_t reply_bytes_max_;
  std::deque<client_id> runnable_;  ///< The clients whose scans may have a request to submit.
  std::size_t in_flight_ = 0;
};

}  // namespace kv
