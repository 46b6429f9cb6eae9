#pragma once
/// The clients of a comparison: each asks every few milliseconds, whether or not it was answered.
///
/// A request that was certainly not executed goes to the next node soon, for as long as its client
/// has patience; then the client gives it up, whatever becomes of it, and leaves the node that kept
/// it waiting. It leaves a silent node sooner: one that has answered none of its requests for a
/// while. What waits there is not sent again. Under a combination with one address the client asks
/// the node that holds the address, and nobody while none does.

#include <understudy/lab.hpp>

#include "apps/lab/compare/clients/client_transport.hpp"
#include "apps/lab/compare/combinations.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace understudy::compare {

class load_generator {
 public:
  /// All of them outlive this. `service`: as its nodes run it, for the keys of requests.
  load_generator(client_transport& transport, const combination& combo,
                 const understudy::service& service, const workload& load, client_options options,
                 random_source& random);

  /// Whether every node answers a request of the workload within the limit: a cluster that works.
  [[nodiscard]] bool wait_until_serving(duration limit);
  /// From now on times are counted.
  void start();
  void stop() { stopped_ = true; }
  /// Asks for the marks of every record that was asked about until each was answered, which needs a
  /// healed cluster. Nullopt: that takes longer than `limit`.
  std::optional<std::map<std::uint32_t, write_id_set>> read_all(duration limit);

  std::vector<request_record> take_requests() { return std::move(requests_); }
  const std::vector<std::string>& keys() const { return keys_; }
  /// The write that such a request was, as a loss journal has it.
  write_ref identify_write(message::TrackedRequest::Reader request);

 private:
  /// While its client waits.
  struct pending_request {
    std::shared_ptr<const tracked_request> payload;
    std::size_t sent_to = 0;
    duration sent_at{0};
    unsigned attempts = 0;
    bool maybe_executed = false;  ///< an attempt may still be executed, or was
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
  std::map<std::size_t, pending_request> pending_;  ///< by request
  std::vector<std::size_t> current_node_;           ///< by client: the node it asks
  std::vector<duration> last_reply_at_;             ///< by client: when that answered it last
  std::vector<std::string> keys_;
  std::map<std::string, std::uint32_t> key_ids_;     ///< of keys
  std::map<write_ref, std::uint64_t> write_counts_;  ///< by key and client: its last mark
  bool stopped_ = false;
};

}  // namespace understudy::compare
