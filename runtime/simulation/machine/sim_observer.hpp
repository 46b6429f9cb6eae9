#pragma once
/// The simulator's application_observer for one process. Passes the application's exceptions to
/// simulation_options::on_failure, writes its calls to the timeline, and knows its running actors.

#include "runtime/ports/application_observer.hpp"

#include <caf/actor.hpp>

#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace understudy::sim {

class incarnation;

class observer_port final : public application_observer,
                            public std::enable_shared_from_this<observer_port> {
 public:
  explicit observer_port(std::weak_ptr<incarnation> process) : incarnation_(std::move(process)) {}

  void on_actor_started(const std::string& name, const caf::actor& actor) override;
  void on_exception(const std::string& source, const std::string& cause) override;
  std::function<void(const call_outcome&)> trace_call(std::string_view caller,
                                                      const detail::call_request& request) override;

  /// Returns the application's actors that are running, by name.
  const std::map<std::string, caf::actor_addr, std::less<>>& actors() const { return actors_; }

 private:
  /// Returns the process, or null if it has ended.
  std::shared_ptr<incarnation> live_process() const;
  void on_actor_ended(const std::string& name, const caf::actor_addr& actor,
                      const caf::error& reason);
  void log_call(std::string line) const;

  std::weak_ptr<incarnation> incarnation_;
  std::map<std::string, caf::actor_addr, std::less<>> actors_;
  std::uint64_t call_count_ = 0;
};

}  // namespace understudy::sim
