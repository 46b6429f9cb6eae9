#include "actors/cluster/metadata/metadata_group.hpp"

#include "actors/cluster/metadata/configured_view.hpp"
#include "runtime/node/cluster/view_codec.hpp"
#include "runtime/node/settings/node_settings.hpp"

namespace understudy::metadata {

namespace {

using metadata_record = record<message::ClusterMetadata>;

void read_metadata(metadata_record& stored, message::ReadMetadata::Reader,
                   message::ClusterMetadata::Builder reply) {
  stored.read_only();
  reply.setViewVersion(stored.read().getViewVersion());
  reply.setView(stored.read().getView());
  reply.setAuthority(stored.read().getAuthority());
  reply.setJoinAttempts(stored.read().getJoinAttempts());
}

void write_metadata(metadata_record& stored, message::WriteMetadata::Reader request,
                    message::ClusterMetadata::Builder reply) {
  // Compare-and-set keeps a deposed controller from overwriting the view of its successor.
  if (stored.read().getViewVersion() != request.getExpectedVersion())
    throw rejected{"another controller has changed the cluster view"};
  const auto from = request.getMetadata();
  auto to = stored.reset();
  to.setViewVersion(from.getViewVersion());
  to.setView(from.getView());
  to.setAuthority(from.getAuthority());
  to.setJoinAttempts(from.getJoinAttempts());
  reply.setViewVersion(from.getViewVersion());
}

}  // namespace

service make_service() {
  const auto only_key = [](auto) { return std::string{"cluster"}; };
  service made{std::string{metadata_group_name}};
  made.on<message::ReadMetadata, message::ClusterMetadata>(only_key, &read_metadata);
  made.on<message::WriteMetadata, message::ClusterMetadata>(only_key, &write_metadata);
  return made;
}

status publish_first_view(const node_context& node, const cluster_config& config,
                          const shared_bytes& schemas) {
  auto stored = load_view(*node.ports.disk);
  if (stored) {
    // The node's settings normally follow this view already, because the file was read for the
    // links. But that earlier read may have failed.
    if (node.access.settings) node.access.settings->follow(*stored);
    node.views->publish(std::move(*stored));
  } else if (stored.error().code == errc::corrupted) {
    return failure{errc::corrupted,
                   node.ports.disk->real_path("") + ": " + stored.error().text +
                       "; if the cluster has other nodes, copy this file from one "
                       "of them, and otherwise delete it, start the node, and run `init`"};
  } else if (stored.error().code != errc::not_found) {
    return stored.error();
  }
  if (node.view()->generation() > 0) return done{};

  // The node has no committed view, and uses a provisional one until it has found its cluster.
  auto first = configured_view(*node.view(), config);
  first.schemas = schemas;
  node.views->publish(std::move(first));
  return done{};
}

}  // namespace understudy::metadata
