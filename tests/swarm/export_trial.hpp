#pragma once
/// Lets entities send in order to an effect and to the plain actors, and checks what these see.
///
/// While the service keeps its commits, no send is lost, all attempts of a send have one id and one
/// number, a sender's numbers grow, and no send starts before the previous one could have ended.
/// All functions do nothing if the plan has no exports. Each check returns a violation, or "".

#include "tests/swarm/deployment.hpp"

namespace understudy::swarm {

/// Adds the entity `exporter` and the effect `mirror` to the service `shop`, if it has one leader.
void add_exporter(app& application, const cluster_config& config, actor_ledger& ledger);

class export_trial {
 public:
  export_trial(deployment& cluster, const scenario& plan);

  /// Schedules the plan's sends, from now on.
  void start_storm();
  /// Requires a cluster without background work.
  std::string audit();
  /// Checks that the numbers of `restored` continue above those in its backup.
  std::string audit_restored(deployment& restored);
  /// Lets a send crash a node, and checks that the send and the next one arrive after the pause.
  std::string drill_parked_send(duration limit);

 private:
  /// Calls an exporter of the original cluster, and keeps the call for audit().
  call_result<Total> send(const std::string& key, Export::Target target, Export::Ending ending);
  call_result<Total> call(deployment& through, std::uint64_t id, const std::string& key,
                          Export::Target target, Export::Ending ending);
  void send_random();
  bool keeps_commits() const;

  deployment& cluster_;
  const scenario& plan_;
  sim::random_stream random_;
  std::vector<call_result<Total>> calls_;  ///< By Export.id.
};

}  // namespace understudy::swarm
