#pragma once
/// An operator who runs the documented procedures at the worst moments. The cluster may refuse a
/// command, or not answer. Each function advances the time while it waits.

#include "actors/cluster/backup/agent_client.hpp"
#include "tests/swarm/workload.hpp"

namespace understudy::swarm {

/// What the clients and the outside world had seen when a frozen cluster was backed up.
struct frozen_history {
  std::map<std::uint64_t, recorded_job> jobs;
  outside_world outside;
};

struct stored_backup {
  duration started_at;
  std::string bytes;
  bool has_second_version = false;
  std::optional<frozen_history> history = {};
};

class cluster_operator {
 public:
  static names commands();

  explicit cluster_operator(deployment& cluster) : cluster_(cluster) {}

  /// Makes each further backup freeze the cluster for a moment, and copy the jobs of `record`.
  void freeze_for_backups(const client_record& record) { record_ = &record; }
  void run(const planned_command& command);
  /// Runs `init` if the cluster still needs it. Returns an empty string once the cluster exists.
  std::string create_cluster();
  /// Repeats the joins that have no answer yet. Describes one that fails, or returns an empty
  /// string.
  std::string continue_joins();
  /// Repeats the procedures that faults have interrupted, and undoes pauses and drains. Returns
  /// what remains to be done, or an empty string.
  std::string finish();
  /// Describes a node that lacks an acknowledged change of the users or the settings, or returns an
  /// empty string.
  std::string find_outdated_node();

  const std::optional<stored_backup>& last_backup() const { return backup_; }
  /// Returns the error, or an empty string.
  std::string restore(const stored_backup& from);
  std::string resume();

 private:
  using command_writer = std::function<void(message::ClusterCommand::Builder)>;
  static const std::map<std::string, void (cluster_operator::*)()>& table();

  void init();
  void boot_without_volume();
  void lead();
  void join();
  void drain();
  void remove();
  void replace();
  void pause_moves();
  void apply_settings();
  void roll_out_file();
  void change_users();
  void back_up();
  void recover();
  void change_file();
  void tighten_files();
  void grow_file();
  void upgrade();
  void delete_service();

  /// With `is_random`, the node may be a witness, or have any priority, weight, zone and host.
  void add_node(bool is_random);
  void switch_version(const std::string& name, bool is_second);
  void remove_and_lose_writes(const std::string& name);
  void start_init(const std::string& name);
  void return_volume(const std::string& name, const sim::disk_backup& volume, duration left_at);
  std::string any_member();
  std::string new_name() const;
  /// Returns the error, or an empty string.
  std::string send(const std::string& description, const command_writer& fill);
  void restart(const std::string& name);
  void await_readiness(const std::string& name);
  std::string unfreeze();
  std::string fail_blocked_flows();
  void destroy(const std::string& name);
  std::string continue_recovery();
  void start_awaited_founders();
  void follow_advice();
  void remove_misconfigured_nodes();
  backup::transport backup_transport();

  deployment& cluster_;
  sim::random_stream random_{0};
  /// The machines that wait for the answer to `run --join`, with the id of the attempt.
  std::map<std::string, std::uint64_t> joining_;
  names lost_;
  std::string last_status_;
  /// Whether each user must exist. Omits a user whose last change has no certain outcome.
  std::map<std::string, bool> users_;
  std::optional<stored_backup> backup_;
  const client_record* record_ = nullptr;  ///< Set if backups freeze.
  bool has_upgraded_before_init_ = false;
  bool has_frozen_ = false;
};

}  // namespace understudy::swarm
