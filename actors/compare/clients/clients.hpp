#pragma once
/// The clients of a comparison: each asks every few milliseconds, whether or not it was answered.
///
/// A request that was certainly not executed goes to the next node soon, for as long as its client
/// has patience; then the client gives it up, whatever becomes of it, and leaves the node that kept
/// it waiting. It leaves a silent node sooner: one that has answered none of its requests for a
/// while. What waits there is not sent again. Under a combination with one address the client asks
/// the node that holds the address, and nobody while none does.

#include "actors/compare/clients/access.hpp"
#include "actors/compare/combinations.hpp"
#include "actors/compare/compare.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace us::compare {

class clients {
 public:
  /// All of them outlive this. `service`: as its nodes run it, for the keys of requests.
  clients(access& through, const combination& under, const us::service& service,
          const workload& load, clients_options how, random_source& chance);

  /// Whether every node answers a request of the workload within the limit: a cluster that works.
  [[nodiscard]] bool wait_until_serving(duration limit);
  /// From now on times are counted.
  void start();
  void stop() { stopped_ = true; }
  /// Asks for the marks of every record that was asked about until each was answered, which needs a
  /// healed cluster. Nullopt: that takes longer than `limit`.
  std::optional<std::map<std::uint32_t, mark_set>> read_all(duration limit);

  std::vector<seen_request> take_requests() { return std::move(requests_); }
  const std::vector<std::string>& keys() const { return keys_; }
  /// The write that such a request was, as a loss journal has it.
  write_name name_of(message::Marked::Reader request);

 private:
  /// While its client waits.
  struct open_request {
    std::shared_ptr<const marked_request> what;
    std::size_t sent_to = 0;
    duration sent_at{0};
    unsigned attempts = 0;
    bool maybe = false;  ///< an attempt may still be executed, or was
  };

  std::shared_ptr<marked_request> make_request(const workload::question& question);
  void schedule_next(std::uint32_t client, duration due);
  void ask(std::uint32_t client);
  void send(std::size_t request);
  void on_reply(std::size_t request, const node_reply& reply);
  void ended(std::size_t request, ending how);
  void give_up(std::size_t request);
  void leave_if_silent(std::size_t request);
  void leave_node_of(std::uint32_t client, std::size_t node);
  std::uint32_t number_of(const std::string& key);

  access& through_;
  const combination& under_;
  const us::service& service_;
  const workload& load_;
  const clients_options how_;
  random_source& chance_;
  duration began_{0};
  std::vector<seen_request> requests_;
  std::map<std::size_t, open_request> open_;  ///< by request
  std::vector<std::size_t> at_;               ///< by client: the node it asks
  std::vector<duration> heard_;               ///< by client: when that answered it last
  std::vector<std::string> keys_;
  std::map<std::string, std::uint32_t> numbers_;  ///< of keys
  std::map<write_name, std::uint64_t> written_;   ///< by key and client: its last mark
  bool stopped_ = false;
};

}  // namespace us::compare
