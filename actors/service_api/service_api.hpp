#pragma once
/// The application's HTTP API: the calls, reads and watches of its services and plain actors.

#include "actors/service_api/call_batcher.hpp"

namespace understudy {

class service_api {
 public:
  /// A service that has no entry in `configs`, such as a plain actor, counts as unreplicated with
  /// one partition.
  service_api(node_ptr node, std::vector<service> services, std::vector<service_config> configs)
      : node_(std::move(node)),
        services_(std::move(services)),
        service_configs_(std::move(configs)) {}

  /// Returns the rows of the route table, which refer to this object. `list_keys` serves the list
  /// of an entity type's keys at `admin`.
  std::vector<route> routes(std::function<void(routed_request&)> list_keys) const;
  const service* find_service(std::string_view name) const;
  const service_config* find_config(std::string_view service) const;
  std::uint32_t partitions_of(std::string_view service) const;

 private:
  /// Executes a record-level request, or calls a plain actor.
  void call_service(routed_request& call) const;
  void call_entity(routed_request& call) const;
  void watch_entity(routed_request& call) const;
  /// Returns the entity that `call` addresses, or responds and returns nullopt.
  std::optional<entity_target> find_entity(const routed_request& call) const;
  /// Applies the request's options and the client's role, and submits the call.
  void execute_call(const call_target& target, routed_request& call) const;
  void reject_call(const routed_request& call, int status, const std::string& reason) const;
  /// Returns true if the service is configured with replication. Uses the configuration, because
  /// the status of the replicas is incomplete during a leader change.
  bool is_replicated(std::string_view service) const;

  node_ptr node_;
  std::vector<service> services_;
  std::vector<service_config> service_configs_;
  mutable call_batcher calls_{node_};
};

}  // namespace understudy
