#pragma once
/// The requests of one proxy that have no outcome yet: which wait for an instance, which were sent
/// to which, and what follows from answers and from time. Pure: no actor, no clock.
///
/// A request is sent to one instance, again and again, until that instance's host answers. It is
/// sent to another only when the host has said that the first one has not taken it and never will.
/// So it is executed at most once. Its end:
///   the host's answer, if there is one;
///   rejected, when its deadline passes while it waits: nobody has it;
///   unknown, when its deadline passes after it was sent, or when another instance has been live
///   for `settle` and the host of the one it was sent to still says nothing.

#include "messages/ids.hpp"
#include "runtime/ports/clock.hpp"

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "messages/singleton.capnp.h"

namespace understudy::singletons {

/// An instance, as proxies know it.
struct instance_address {
  understudy::epoch epoch;
  std::uint64_t instance = 0;  ///< 0: none
  understudy::address manager;

  bool none() const { return instance == 0; }
  friend bool operator==(const instance_address&, const instance_address&) = default;
};

/// Which instance is live, by what hosts say. Of two the one with the newer epoch, in the same
/// epoch the first, until it has ended or was not heard for `silence`; one of an older epoch only
/// once the newer was not heard for much longer.
class instance_locator {
 public:
  explicit instance_locator(duration timeout) : timeout_(timeout) {}

  enum class change { none, started, stopped };
  change observe(const instance_address& instance, bool live, time_point now);
  /// Its host says that it takes no more.
  void mark_stopped(std::uint64_t instance);
  /// None when none was heard lately: what is new waits for the next.
  instance_address live_instance(time_point now) const;
  /// The newest heard, however long ago.
  const instance_address& newest() const { return newest_; }

 private:
  duration timeout_;
  instance_address newest_;
  bool live_ = false;
  time_point last_contact_{};
};

class pending_requests {
 public:
  struct options {
    std::size_t requests_max = 10'000;
    duration retry_interval =
        std::chrono::milliseconds{100};  ///< the first time; then twice, three times
    duration failover_grace = std::chrono::milliseconds{500};
  };
  enum class reply_action {
    ignore,    ///< of a request that has its outcome, or of an instance it was not sent to
    complete,  ///< the answer is its outcome; call end()
    requeue,   ///< it waits anew
  };
  /// What time brings.
  struct timeouts {
    std::vector<request_sequence> resend;    ///< to the instance they were sent to: call sent()
    std::vector<request_sequence> rejected;  ///< call end()
    std::vector<request_sequence> unknown;   ///< call end()
  };

  explicit pending_requests(options settings) : options_(settings) {}

  bool is_full() const { return requests_.size() >= options_.requests_max; }
  /// Waits for an instance.
  void add(request_sequence sequence, time_point deadline);
  /// In the order in which they came.
  std::vector<request_sequence> unsent() const;
  std::vector<request_sequence> sent_to(std::uint64_t instance) const;
  void mark_sent(request_sequence sequence, const instance_address& to, time_point now);
  /// Of one that was sent.
  const instance_address& destination(request_sequence sequence) const {
    return *requests_.at(sequence).instance;
  }
  reply_action on_reply(request_sequence sequence, std::uint64_t instance,
                        message::SingletonOutcome outcome);
  /// `newest`: the newest instance known of.
  timeouts check_timeouts(time_point now, const instance_address& newest);
  void erase(request_sequence sequence) { requests_.erase(sequence); }
  /// Every request, and whether it was sent.
  std::vector<std::pair<request_sequence, bool>> all() const;
  /// The lowest without outcome, or `next`.
  request_sequence first_open(request_sequence next) const;

 private:
  struct request {
    time_point deadline;
    std::optional<instance_address> instance;
    time_point sent_at{};
    unsigned attempts = 0;
    std::optional<time_point> replaced_at;  ///< since when another instance is live
  };

  options options_;
  std::map<request_sequence, request> requests_;
};

}  // namespace understudy::singletons
