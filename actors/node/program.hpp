#pragma once
/// Assembles the actors of a node from an application definition (`app`) and a cluster
/// configuration, and validates both inputs. The command line, the test kit and the lab use these
/// functions. They are not public API.

#include <understudy/app.hpp>

#include "actors/admin/status/node_status.hpp"
#include "actors/cluster/partitions/replica_factory.hpp"
#include "runtime/node/program.hpp"
#include "runtime/ports/vip_manager.hpp"

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace understudy {

/// Returns the function that adds the version and the frontends' fields to the status of a node.
status_extension status_extension_of(const app& application);

/// Returns the actors of `application` that run on one node.
std::vector<app_actor> singletons_of(const app& application);

/// Returns the plain actors on each node in the form of services without handlers. The HTTP API,
/// the `call` command and the metrics read the schemas from such a service.
std::vector<service> each_node_services(const app& application);

/// Returns the services that clients can call by name: the app's services, followed by the app's
/// plain actors in the form of services.
std::vector<service> callable_services(const app& application);

/// Returns the services that appear in a node's status: the services and singletons, followed by
/// one entry for each group that holds the virtual IP addresses of a service.
std::vector<service> reported_services(const app& application, const cluster_config& config);

/// Creates a node's manager for the virtual IP addresses that follow the leader of `service`.
using vip_manager_factory =
    std::function<std::shared_ptr<vip_manager>(const node_ptr&, const std::string& service)>;

/// Returns the program that each node runs. One supervisor owns the heartbeat monitor, the
/// partition manager, the singleton managers, the frontends and the app's own actors.
/// @throws std::invalid_argument if a service or page is invalid, if two services have the same
/// name, or if a service has virtual IP addresses and `make_vip_manager` is empty.
node_program make_program(const app& application, const cluster_config& config,
                          const vip_manager_factory& make_vip_manager = {},
                          const limits_adjuster& adjust_limits = {});

/// Throws std::invalid_argument if a service fails `service::validate()`.
void validate_services(const app& application);

/// Throws std::invalid_argument if a page has an invalid content type, or a path that is invalid or
/// belongs to the built-in HTTP API. See app::pages.
void validate_pages(const app& application);

/// Fails if the data directory holds `service` under another replication pattern or partition
/// count.
status validate_service_data(const service_config& service, disk& data);

/// Checks that the data directory holds each service with the configured replication pattern and
/// partition count. A new directory records these settings for the next start.
/// @returns an error that names the configuration file if a setting differs or the disk fails.
status validate_data_directory(const cluster_config& config, disk& data);

/// Returns the number of partitions that store their records in RocksDB.
std::size_t rocks_partition_count(const cluster_config& config);

}  // namespace understudy
