#pragma once
/// A simulated cluster that runs the courier program, with shortcuts for the entity tests.

#include <understudy/testing.hpp>

#include "tests/actors/entity/courier.hpp"

#include <gmock/gmock.h>

namespace courier {

using testing::HasSubstr;

inline us::app courier_app() {
  us::service second{"second"};
  second.add<archive>("archive");
  return {.name = "courier", .services = {courier_service("courier"), second}};
}

class courier_cluster : public us::simulated_cluster {
 public:
  /// By default, allows the exception of Behavior::BUG.
  explicit courier_cluster(us::cluster_options options = {},
                           const us::app_factory& factory = courier_app,
                           const std::string& allowed_failure = "secret index")
      : simulated_cluster(std::move(options), factory) {
    allow_failure(allowed_failure);
    if (!wait_for_leader()) throw std::runtime_error{"the cluster has no leader"};
  }

  /// Returns a running node that is not the leader of the first partition.
  std::string follower() {
    for (const auto& name : nodes())
      if (name != leader() && node(name).running()) return name;
    return {};
  }
  /// Returns the state of an entity. The Reader is valid while the cluster exists.
  template <class T>
  typename T::state_type::Reader state(const std::string& key) {
    const auto result = client_at(follower()).read(us::ref<T>{key}).wait();
    results_.push_back([result] {});
    return result.reply();
  }
  /// Calls `source[key]` from a follower, and waits for the outcome.
  template <class Request, class Fill>
  auto call_source(const std::string& key, Fill fill) {
    return client_at(follower()).call<Request>(us::ref<source>{key}, fill).wait();
  }
  auto emit(const std::string& from, const std::string& to, Behavior behavior = Behavior::ACCEPT,
            bool as_note = false) {
    return call_source<Emit>(from, [&](auto request) {
      request.setTo(to);
      request.setBehavior(behavior);
      request.setAsNote(as_note);
    });
  }
  auto arm(const std::string& key, unsigned delay_ms, const char* name = "",
           Behavior behavior = Behavior::ACCEPT) {
    return call_source<Arm>(key, [&](auto request) {
      request.setDelayMs(delay_ms);
      request.setName(name);
      request.setBehavior(behavior);
    });
  }
  bool has_logged(const std::string& text) {
    return world().timeline().text(10'000).find(text) != std::string::npos;
  }

 private:
  std::vector<std::function<void()>> results_;  ///< Keeps the replies alive.
};

}  // namespace courier
