#pragma once
/// The open-loop load generator of `lab compare`. Each client sends a request at a fixed interval,
/// whether or not earlier requests have completed.
///
/// A client retries a rejected request on the next node until the request times out. After a
/// timeout, the client ignores any late reply and switches to the next node. A client also switches
/// if the current node has sent no reply for `client_options::switch_after`, but does not resend
/// the requests that are pending on that node.
///
/// With active-passive failover, a client sends only to the node that holds the virtual IP address.
/// While no node holds the address, requests are not sent and time out.

#include <understudy/lab.hpp>

#include "actors/testkit/lab/clients/client_transport.hpp"
#include "actors/testkit/lab/combinations.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::compare {

class load_generator {
 public:
  /// All reference arguments must outlive this object. `service` is the service that the nodes run,
  /// and is used to extract the key of each request.
  load_generator(client_transport& transport, const combination& combo,
                 const understudy::service& service, const workload& load, client_options options,
                 random_source& random);

  /// Sends workload requests until every node has executed a request. Returns false if `limit`
  /// elapses first.
  [[nodiscard]] bool wait_until_serving(duration limit);
  /// Starts the load. Request times are recorded relative to this call.
  void start();
  void stop() { stopped_ = true; }
  /// Reads the write IDs of every record that the load accessed, and retries until all reads
  /// succeed. Call this function after all faults are healed. Returns the write IDs by key index,
  /// or nullopt if `limit` elapses first.
  std::optional<std::map<std::uint32_t, write_id_set>> read_all(duration limit);

  std::vector<request_record> take_requests() { return std::move(requests_); }
  const std::vector<std::string>& keys() const { return keys_; }
  /// Returns the key index and the write ID of a discarded write, given the request that a replica
  /// saved in a loss journal.
  write_ref identify_write(message::TrackedRequest::Reader request);

 private:
  /// A request that has neither completed nor timed out.
  struct pending_request {
    std::shared_ptr<const tracked_request> payload;
    std::size_t sent_to = 0;
    duration sent_at{0};
    unsigned attempts = 0;
    /// The number of attempts that a node has rejected. After any other attempt, a node may have
    /// executed the request.
    unsigned rejections = 0;
  };

  std::shared_ptr<tracked_request> make_request(const workload::request_spec& spec);
  void schedule_next(std::uint32_t client, duration due);
  void issue_request(std::uint32_t client);
  void send(std::size_t request);
  void on_reply(std::size_t request, const node_reply& reply);
  void complete(std::size_t request, request_outcome outcome);
  void on_timeout(std::size_t request);
  void switch_if_unresponsive(std::size_t request);
  void switch_node(std::uint32_t client, std::size_t node);
  std::uint32_t intern_key(const std::string& key);

  client_transport& transport_;
  const combination& combo_;
  const understudy::service& service_;
  const workload& load_;
  const client_options options_;
  random_source& random_;
  duration started_at_{0};
  std::vector<request_record> requests_;
  std::map<std::size_t, pending_request> pending_;  ///< Keyed by the index into `requests_`.
  /// The node to which each client currently sends requests.
  std::vector<std::size_t> current_node_;
  /// The time of each client's last reply from the client's current node.
  std::vector<duration> last_reply_at_;
  std::vector<std::string> keys_;
  std::map<std::string, std::uint32_t> key_ids_;  ///< Maps a key to the key's index in `keys_`.
  /// The number of writes that each client has issued to each key, by key index and client. Used to
  /// assign consecutive write IDs.
  std::map<write_ref, std::uint64_t> write_counts_;
  bool stopped_ = false;
};

}  // namespace understudy::compare
