#pragma once
/// The state machines of a singleton's proxy, the per-node actor that forwards requests to the
/// singleton's instance. instance_locator tracks the live instance, and pending_requests tracks the
/// requests without an outcome. Neither class has a clock or sends messages.
///
/// Execution is at-most-once. The proxy retries a request at the same instance until the manager,
/// the actor that runs the instance, replies. The proxy sends the request to another instance only
/// if the manager replies NOT_ACCEPTED, which guarantees that the first instance never executes the
/// request.
///
/// The outcome of a request is:
/// - the manager's reply, if a reply arrives;
/// - rejected, if the deadline passes while the request waits for an instance;
/// - unknown, if the deadline passes after the request was sent, or if the instance was replaced
///   `failover_grace` ago and its manager still has not replied.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "messages/singleton.capnp.h"

namespace understudy::singletons {

/// Identifies a singleton instance and its manager, the actor that receives requests for the
/// instance on the instance's node.
struct instance_address {
  understudy::epoch epoch;
  std::uint64_t instance = 0;  ///< The random id of the instance; 0 means no instance.
  understudy::address manager;

  bool none() const { return instance == 0; }
  friend bool operator==(const instance_address&, const instance_address&) = default;
};

/// Determines the live instance from the SingletonLocation announcements of the managers.
///
/// An instance with a higher epoch always replaces the known instance. An instance with the same
/// epoch replaces the known instance only if the known instance has stopped or has sent no
/// announcement for `timeout`. An instance with a lower epoch is accepted only after several such
/// timeouts.
class instance_locator {
 public:
  explicit instance_locator(duration timeout) : timeout_(timeout) {}

  enum class change { none, started, stopped };
  /// Processes an announcement that `instance` is live or has stopped, and returns the resulting
  /// change.
  change observe(const instance_address& instance, bool live, time_point now);
  /// Records that the singleton instance `instance` accepts no more requests. Called after the
  /// instance's node has replied NOT_ACCEPTED to a request.
  void mark_stopped(std::uint64_t instance);
  /// Returns the live instance, or none if no live instance was announced within the timeout. New
  /// requests must then wait.
  instance_address live_instance(time_point now) const;
  /// Returns the most recently accepted instance, even if that instance has stopped or timed out.
  const instance_address& newest() const { return newest_; }

 private:
  duration timeout_;
  instance_address newest_;
  bool live_ = false;
  time_point last_contact_{};
};

/// The requests of one proxy that have no outcome yet, with their deadlines and destinations.
class pending_requests {
 public:
  struct options {
    std::size_t requests_max = 10'000;
    /// The step of the linear retry backoff. After the n-th attempt to send a request, the proxy
    /// waits n times this interval.
    duration retry_interval = std::chrono::milliseconds{100};
    /// How long the proxy still waits for a reply after the singleton instance that got the request
    /// has been replaced by a newer instance.
    duration failover_grace = std::chrono::milliseconds{500};
  };
  enum class reply_action {
    ignore,    ///< The request already has an outcome, or the reply is from another instance.
    complete,  ///< The reply is the outcome. The caller must call erase().
    requeue,   ///< The instance did not accept the request, which now waits for another instance.
  };
  /// The requests that need action because time has passed.
  struct timeouts {
    std::vector<request_sequence> resend;  ///< Send again to destination(), then call mark_sent().
    std::vector<request_sequence> rejected;  ///< Report as rejected, then call erase().
    std::vector<request_sequence> unknown;   ///< Report as unknown, then call erase().
  };

  explicit pending_requests(options settings) : options_(settings) {}

  bool is_full() const { return requests_.size() >= options_.requests_max; }
  /// Adds a request that waits for an instance.
  void add(request_sequence sequence, time_point deadline);
  /// Returns the requests that wait for an instance, in order of arrival.
  std::vector<request_sequence> unsent() const;
  std::vector<request_sequence> sent_to(std::uint64_t instance) const;
  void mark_sent(request_sequence sequence, const instance_address& to, time_point now);
  /// Returns the instance to which the request was sent. The request must have been sent.
  const instance_address& destination(request_sequence sequence) const {
    return *requests_.at(sequence).instance;
  }
  time_point deadline(request_sequence sequence) const { return requests_.at(sequence).deadline; }
  reply_action on_reply(request_sequence sequence, std::uint64_t instance,
                        message::SingletonOutcome outcome);
  /// Returns the requests that are due for a retry or have timed out. `newest` is the newest known
  /// instance. A request waits for a replaced instance as long as `is_running` is true for its
  /// node, because a handler that outlasts the lease still has an outcome.
  timeouts check_timeouts(
      time_point now, const instance_address& newest,
      const std::function<bool(node_id)>& is_running = [](node_id) { return false; });
  void erase(request_sequence sequence) { requests_.erase(sequence); }
  /// Returns all pending requests, each with a flag that is true if the request was sent.
  std::vector<std::pair<request_sequence, bool>> all() const;
  /// Returns the lowest pending sequence number, or `next` if no request is pending.
  request_sequence first_open(request_sequence next) const;

 private:
  struct request {
    time_point deadline;
    std::optional<instance_address> instance;
    time_point sent_at{};
    unsigned attempts = 0;
    /// When the proxy noticed that a newer singleton instance has replaced `instance`.
    std::optional<time_point> replaced_at;
  };

  options options_;
  std::map<request_sequence, request> requests_;
};

}  // namespace understudy::singletons
