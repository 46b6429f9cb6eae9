#pragma once
/// The clients of a run. They send requests through random nodes without waiting for the replies
/// (an open loop), and record what they were told. audit.hpp checks that record.

#include <understudy/checkers.hpp>

#include "tests/swarm/deployment.hpp"
#include "tests/swarm/key_history.hpp"
#include "tests/swarm/tally_history.hpp"

#include "apps/kv/kv.capnp.h"
#include "messages/inspection.capnp.h"

namespace understudy::swarm {

/// A key or a timer with this lifetime outlasts the storm, but not an absence.
inline constexpr std::chrono::milliseconds long_lifetime = std::chrono::minutes{20};

struct recorded_cancellation {
  std::uint64_t id = 0;
  write_span span;
  bool is_done = false;
};

/// A request whose work shows in an inbox or in the outside world.
struct recorded_job {
  std::string kind;  ///< One of workload::kinds().
  acknowledgement acknowledge = acknowledgement::quorum;
  Job::Ending ending = Job::Ending::SUCCEED;      ///< That of the background work.
  outcome_kind outcome = outcome_kind::rejected;  ///< The best outcome of any attempt.
  std::string story = {};                 ///< The node, the time and the error, for a report.
  bool may_be_abandoned = false;          ///< An operator has sent `entities fail --abandon`.
  std::string key = {};                   ///< That of the entity that has received the request.
  std::string node = {};                  ///< See write_span::node.
  duration invoked_at = duration::max();  ///< That of the first attempt.
  duration completed_at{};                ///< That of the last attempt.
  /// The request that cancels the job's timer, unless that request is known to have had no effect.
  std::optional<recorded_cancellation> cancellation = {};
};

struct recorded_watch {
  std::string node;
  std::uint64_t start_count = 0;  ///< A watch ends with its node.
  std::string key;
  watch_handle handle = {};
  std::vector<std::int64_t> values = {};
};

struct client_record {
  /// By service and key.
  std::map<std::pair<std::string, std::string>, tally_history> tallies;
  std::map<std::uint64_t, recorded_job> jobs;
  std::deque<recorded_watch> watches;
  std::deque<checkers::operation> registers;  ///< kv's GET, SET, APPEND and DEL.
  std::map<std::string, key_history> keys;    ///< All keys of kv except its counters.
  /// The first outcome *unknown*, or an empty string.
  std::string first_unknown;
  std::size_t pending = 0;
  /// Each function runs once, right after the next request that is done.
  std::vector<std::function<void()>> on_next_done;
};

/// Returns the name of the partition of `service` that has `key`, which may start with a hash tag.
std::string group_of(const deployment& cluster, const std::string& service, std::string_view key);

/// Sends kv the command `words`.
call_result<kv::Reply> call_kv(simulated_client& client, const names& words,
                               const submit_options& options = {});
/// Returns the number in a reply to GET or INCRBY.
std::int64_t number_in(kv::Reply::Reader reply);
inline std::int64_t number_in(Total::Reader reply) {
  return reply.getValue();
}

/// Sends the request of `entities fail journey KEY [--abandon]` through `node`.
call_result<message::OperatorReply> fail_journey(deployment& cluster, const std::string& node,
                                                 const std::string& key, bool abandons = false);
/// Sends the request of `pending retry EFFECT` through `node`, to the partition of `key`.
call_result<message::OperatorReply> retry_effects(deployment& cluster, const std::string& node,
                                                  const std::string& key, const char* effect);

class workload {
 public:
  /// Returns the kinds of requests that a cluster with `config` supports. With `spans_absence`,
  /// returns the kinds that need scenario::absence instead, because they set times of minutes.
  static names kinds(const cluster_config& config, bool spans_absence = false);
  /// Returns the ways in which clients and handlers may deviate from the plain case.
  static names habits();

  workload(deployment& cluster, const scenario& plan, client_record& record);

  /// Sends one request now, whose handler takes `handler_time`.
  void send_one(duration handler_time);
  /// Schedules the requests of the plan, starting now.
  void start_load();

 private:
  struct request;
  struct kind;
  static const std::vector<kind>& table();

  bool shows(std::string_view habit, double probability);
  duration draw_arrival();
  duration draw_retry_delay();
  request draw_retry(request& next, duration delay);
  void draw_levels(request& next, const service_config& service, bool is_read);
  default_levels levels_of(const request& sent, duration invoked_at) const;
  void track_key_writes(const request& sent, const names& words, std::uint64_t token,
                        const call_result<kv::Reply>& call,
                        const std::function<void(const call_result<kv::Reply>&)>& on_outcome = {});
  void fill_job(Job::Builder job, const request& next, bool may_pad = false);
  void fill_start(Start::Builder start, const request& next);
  std::string padding();
  std::string tally_key(const std::string& service);
  template <class Reply, class F>
  void track(const request& sent, const call_result<Reply>& call, F on_outcome);
  template <class Reply>
  void track_job(const request& sent, const call_result<Reply>& call);

  void send_later(duration delay, request next, const std::function<void(const request&)>& send);
  void intrude(const std::string& key, const request& beside);
  void send_tally(request next);
  void send_tally_to(const std::string& key, bool is_read, request next);
  void attempt_tally(const request& next, const std::string& key, tally_operation started);
  void send_register(request next);
  void send_pipeline(request next);
  void send_renewal(request next);
  void send_reminder(request next);
  void cancel_reminder(request next, std::uint64_t id);
  void send_background(request next);
  void attempt_background(const request& next, Start::Reader start);
  void send_journey(request next);
  void cancel_journey(const request& placed);
  void send_operator_retry(request next);
  void send_watch(request next);
  void send_unreplicated(request next);

  deployment& cluster_;
  const scenario& plan_;
  client_record& record_;
  sim::random_stream random_;
  std::uint64_t last_id_ = 0;
  std::size_t padded_bytes_ = 0;
  std::size_t pipelines_ = 0;
  bool has_started_load_ = false;
};

}  // namespace understudy::swarm
