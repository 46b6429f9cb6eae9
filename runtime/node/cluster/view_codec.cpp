// The readers throw kj::Exception for invalid input, which decode_view() turns into an error. An
// encoded view is a message::ClusterView in Cap'n Proto's packed format. The file has a checksum,
// followed by the encoded view.

#include "runtime/node/cluster/view_codec.hpp"

#include "messages/text.hpp"
#include "runtime/node/cluster/service_files.hpp"
#include "runtime/ports/whole_file.hpp"

#include <capnp/message.h>
#include <capnp/serialize-packed.h>
#include <kj/io.h>
#include <xxhash.h>

#include <algorithm>

namespace understudy {

namespace {

constexpr std::uint32_t view_format = 1;
constexpr std::size_t view_file_bytes_max = 64u << 20;

std::string view_string(kj::ArrayPtr<const kj::byte> bytes) {
  return {bytes.asChars().begin(), bytes.size()};
}

unsigned list_size(const auto& items) {
  return static_cast<unsigned>(items.size());
}

void write_ids(const std::vector<node_id>& ids, capnp::List<std::uint64_t>::Builder to) {
  for (unsigned i = 0; i < ids.size(); ++i) to.set(i, ids[i].value);
}

std::vector<node_id> read_ids(capnp::List<std::uint64_t>::Reader from) {
  std::vector<node_id> ids;
  for (const auto each : from) ids.push_back({each});
  return ids;
}

/// Converts `number` to an enumerator. Throws kj::Exception if `number` exceeds `last`.
template <class Enum>
Enum checked_enum(std::uint8_t number, Enum last) {
  KJ_REQUIRE(number <= static_cast<std::uint8_t>(last), "unknown enumerator");
  return static_cast<Enum>(number);
}

void write_assignment(const assignment& from, message::ClusterView::Assignment::Builder to) {
  to.setVersion(from.version);
  write_ids(from.replicas, to.initReplicas(list_size(from.replicas)));
  to.setStep(static_cast<std::uint8_t>(from.step));
  write_ids(from.joining, to.initJoining(list_size(from.joining)));
  to.setLeaving(from.leaving.value);
  write_ids(from.previous, to.initPrevious(list_size(from.previous)));
  write_ids(from.retiring, to.initRetiring(list_size(from.retiring)));
  to.setJoiningDisk(from.joining_disk);
  // The list alternates between the id of a node and the version that has added it.
  auto added = to.initAddedAt(2 * list_size(from.added_at));
  for (unsigned i = 0; const auto& [node, version] : from.added_at) {
    added.set(i++, node.value);
    added.set(i++, version);
  }
  to.setIsBootstrapped(from.is_bootstrapped);
  to.setIsReversal(from.is_reversal);
  to.setJoiningMemory(from.joining_memory);
  to.setSurvivingDisk(from.surviving_disk);
  to.setRecoveries(from.recoveries);
}

assignment read_assignment(message::ClusterView::Assignment::Reader from) {
  assignment read{.version = from.getVersion(),
                  .replicas = read_ids(from.getReplicas()),
                  .step = checked_enum(from.getStep(), move_phase::frozen),
                  .joining = read_ids(from.getJoining()),
                  .leaving = {from.getLeaving()},
                  .previous = read_ids(from.getPrevious()),
                  .retiring = read_ids(from.getRetiring()),
                  .joining_disk = from.getJoiningDisk(),
                  .is_bootstrapped = from.getIsBootstrapped(),
                  .is_reversal = from.getIsReversal(),
                  .joining_memory = from.getJoiningMemory(),
                  .surviving_disk = from.getSurvivingDisk(),
                  .recoveries = from.getRecoveries()};
  KJ_REQUIRE(!read.replicas.empty(), "a partition has no replicas");
  const auto added = from.getAddedAt();
  for (unsigned i = 0; i + 1 < added.size(); i += 2) read.added_at[{added[i]}] = added[i + 1];
  return read;
}

cluster_view read_view(message::ClusterView::Reader from) {
  cluster_view view{.version = from.getVersion(),
                    .settings = read_text(from.getSettings()),
                    .rebuild_after_ms = from.getRebuildAfterMillis(),
                    .users = read_text(from.getUsers()),
                    .revoked_keys = read_names(from.getRevokedKeys()),
                    .authority_id = from.getAuthorityId(),
                    .are_moves_paused = from.getAreMovesPaused(),
                    .schemas = shared_bytes{view_string(from.getSchemas())},
                    .file_hash = from.getFileHash(),
                    .hold = read_hold(from.getHold()),
                    .is_upgraded = from.getIsUpgraded()};
  for (const auto each : from.getRevokedNames())
    view.revoked_names[each.getName()] = each.getUntilMillis();
  for (const auto each : from.getDeletedServices())
    view.deleted_services[each.getName()] = each.getVersion();

  // The message has the priorities in its nodes. The view keeps those that differ from the default.
  KJ_REQUIRE(from.getNodes().size() <= cluster_nodes_max, "too many nodes");
  for (const auto each : from.getNodes()) {
    view.nodes.push_back(read_node(each));
    if (each.getPriority() > default_priority)  // A stored 0 counts as the lowest priority.
      view.priorities[view.nodes.back().id] = each.getPriority();
  }
  for (const auto each : from.getPlacements())
    view.placements[each.getGroup()] = read_placement(each);
  view.removed_nodes = read_names(from.getRemovedNodes());
  for (const auto each : from.getTokens()) view.tokens.push_back(read_token(each));
  return view;
}

std::string view_checksum(std::string_view bytes) {
  XXH64_canonical_t hash;
  XXH64_canonicalFromHash(&hash, XXH3_64bits(bytes.data(), bytes.size()));
  return view_string(kj::arrayPtr(hash.digest, sizeof hash.digest));
}

}  // namespace

void write_names(const std::vector<std::string>& names, capnp::List<capnp::Text>::Builder to) {
  for (unsigned i = 0; i < names.size(); ++i) to.set(i, names[i]);
}

std::vector<std::string> read_names(capnp::List<capnp::Text>::Reader from) {
  std::vector<std::string> names;
  for (const auto each : from) names.emplace_back(each);
  return names;
}

void write_node(const peer& node, unsigned priority, message::ClusterNode::Builder to) {
  to.setName(node.name);
  to.setAddress(node.address);
  to.setAdmin(node.admin);
  to.setZone(node.zone);
  to.setHost(node.host);
  to.setWeight(node.weight);
  to.setPriority(priority);
  to.setMembership(static_cast<std::uint8_t>(node.membership));
  to.setCanHoldAddresses(node.can_hold_addresses);
  to.setCertificateName(node.certificate_name);
  to.setKeyHash(data_of(node.key_hash));
  write_names(node.missing_groups, to.initMissingGroups(list_size(node.missing_groups)));
  to.setIsWitness(node.is_witness);
  write_names(node.file_keys, to.initFileKeys(list_size(node.file_keys)));
  write_names(node.certified_hosts, to.initCertifiedHosts(list_size(node.certified_hosts)));
  to.setJoinedAt(node.joined_at);
  to.setDirectoryId(node.directory_id);
  to.setFileHash(node.file_hash);
  to.setKeepsWrites(node.keeps_writes);
  auto frontends = to.initFrontends(static_cast<unsigned>(node.frontends.size()));
  for (unsigned i = 0; const auto& [key, address] : node.frontends) {
    auto entry = frontends[i++];
    entry.setKey(key);
    entry.setAddress(address);
  }
}

peer read_node(message::ClusterNode::Reader from) {
  const std::string name = from.getName();
  std::map<std::string, std::string> frontends;
  for (const auto each : from.getFrontends()) frontends[each.getKey()] = each.getAddress();
  return {.id = node_id_of(name),
          .name = name,
          .address = from.getAddress(),
          .admin = from.getAdmin(),
          .zone = from.getZone(),
          .host = from.getHost(),
          .weight = std::max(from.getWeight(), 1u),
          .membership = checked_enum(from.getMembership(), node_membership::leaving),
          .can_hold_addresses = from.getCanHoldAddresses(),
          .certificate_name = from.getCertificateName(),
          .key_hash = view_string(from.getKeyHash()),
          .missing_groups = read_names(from.getMissingGroups()),
          .is_witness = from.getIsWitness(),
          .file_keys = read_names(from.getFileKeys()),
          .certified_hosts = read_names(from.getCertifiedHosts()),
          .joined_at = from.getJoinedAt(),
          .frontends = std::move(frontends),
          .directory_id = from.getDirectoryId(),
          .file_hash = from.getFileHash(),
          .keeps_writes = from.getKeepsWrites()};
}

void write_text(const versioned_text& from, message::ClusterView::VersionedText::Builder to) {
  to.setText(from.text);
  to.setVersion(from.version);
}

versioned_text read_text(message::ClusterView::VersionedText::Reader from) {
  return {from.getText(), from.getVersion()};
}

void write_hold(const work_hold& from, message::ClusterView::Hold::Builder to) {
  to.setVersion(from.version);
  to.setWork(from.work);
  to.setSinceMillis(from.since_ms);
  to.setIsFrozen(from.is_frozen);
  to.setEpochMin(from.epoch_min);
  to.setIsCopy(from.is_copy);
}

work_hold read_hold(message::ClusterView::Hold::Reader from) {
  return {from.getVersion(),  from.getWork(),     from.getSinceMillis(),
          from.getIsFrozen(), from.getEpochMin(), from.getIsCopy()};
}

void write_token(const join_token& token, message::ClusterView::Token::Builder to) {
  to.setSecretHash(data_of(token.secret_hash));
  to.setExpiresAtMillis(token.expires_at_ms);
  to.setReplaces(token.replaces);
  to.setCreator(token.creator);
  to.setUses(token.uses);
  write_names(token.hosts, to.initHosts(list_size(token.hosts)));
  write_names(token.admitted_keys, to.initAdmittedKeys(list_size(token.admitted_keys)));
  to.setIsRevoked(token.is_revoked);
}

join_token read_token(message::ClusterView::Token::Reader from) {
  return {.secret_hash = view_string(from.getSecretHash()),
          .expires_at_ms = from.getExpiresAtMillis(),
          .replaces = from.getReplaces(),
          .creator = from.getCreator(),
          .uses = from.getUses(),
          .hosts = read_names(from.getHosts()),
          .admitted_keys = read_names(from.getAdmittedKeys()),
          .is_revoked = from.getIsRevoked()};
}

void write_placement(const std::string& group, const cluster_view::placement& placement,
                     message::ClusterView::Placement::Builder to) {
  to.setGroup(group);
  to.setKind(static_cast<std::uint8_t>(placement.protocol));
  to.setReplicationFactor(placement.replication_factor);
  to.setFollows(placement.follows);
  auto partitions = to.initPartitions(list_size(placement.partitions));
  for (unsigned i = 0; i < partitions.size(); ++i)
    write_assignment(placement.partitions[i], partitions[i]);
}

cluster_view::placement read_placement(message::ClusterView::Placement::Reader from) {
  cluster_view::placement placement{.protocol = checked_enum(from.getKind(), move_protocol::lease),
                                    .replication_factor = from.getReplicationFactor(),
                                    .follows = from.getFollows()};
  for (const auto each : from.getPartitions())
    placement.partitions.push_back(read_assignment(each));
  return placement;
}

std::string encode_view(const cluster_view& view) {
  capnp::MallocMessageBuilder builder;
  auto to = builder.initRoot<message::ClusterView>();
  to.setFormat(view_format);
  to.setVersion(view.version);
  auto nodes = to.initNodes(list_size(view.nodes));
  for (unsigned i = 0; i < nodes.size(); ++i)
    write_node(view.nodes[i], priority_of(view.nodes[i].id, view.priorities), nodes[i]);
  auto placements = to.initPlacements(list_size(view.placements));
  for (unsigned i = 0; const auto& [group, placement] : view.placements)
    write_placement(group, placement, placements[i++]);
  write_names(view.removed_nodes, to.initRemovedNodes(list_size(view.removed_nodes)));
  write_text(view.settings, to.initSettings());
  auto tokens = to.initTokens(list_size(view.tokens));
  for (unsigned i = 0; i < tokens.size(); ++i) write_token(view.tokens[i], tokens[i]);
  to.setRebuildAfterMillis(view.rebuild_after_ms);
  write_text(view.users, to.initUsers());
  write_names(view.revoked_keys, to.initRevokedKeys(list_size(view.revoked_keys)));
  auto revoked = to.initRevokedNames(static_cast<unsigned>(view.revoked_names.size()));
  for (unsigned position = 0; const auto& [name, until_ms] : view.revoked_names) {
    auto entry = revoked[position++];
    entry.setName(name);
    entry.setUntilMillis(until_ms);
  }
  to.setAuthorityId(view.authority_id);
  to.setAreMovesPaused(view.are_moves_paused);
  to.setSchemas(data_of(view.schemas.get()));
  to.setFileHash(view.file_hash);
  if (view.hold != work_hold{}) write_hold(view.hold, to.initHold());
  to.setIsUpgraded(view.is_upgraded);
  auto deleted = to.initDeletedServices(list_size(view.deleted_services));
  for (unsigned position = 0; const auto& [name, version] : view.deleted_services) {
    auto entry = deleted[position++];
    entry.setName(name);
    entry.setVersion(version);
  }

  // A view has many small numbers and empty fields, which packing removes.
  kj::VectorOutputStream out;
  capnp::writePackedMessage(out, builder);
  return view_string(out.getArray());
}

result<cluster_view> decode_view(std::string_view bytes) {
  try {
    kj::ArrayInputStream in{data_of(bytes)};
    capnp::PackedMessageReader reader{in};
    const auto from = reader.getRoot<message::ClusterView>();
    if (from.getFormat() > view_format)
      return newer_format_error(view_file, "written in view format", from.getFormat(), view_format);
    return read_view(from);
  } catch (const kj::Exception&) {
    return failure{errc::corrupted, view_file + ": is damaged"};
  }
}

status store_view(disk& storage, const cluster_view& view, const std::string& file) {
  // Only the view that is about to be replaced can tell which deletions are new to this disk.
  if (file == view_file && !view.deleted_services.empty()) {
    const auto previous = load_view(storage);
    if (!previous && previous.error().code == errc::io_failed) return previous.error();
    if (previous)
      if (auto marked = mark_for_removal(storage, services_deleted_since(*previous, view)); !marked)
        return marked;
  }

  const auto bytes = encode_view(view);
  const auto stored = replace_file(storage, file, view_checksum(bytes) + bytes);
  if (!stored || file != view_file) return stored;

  // A node must be able to store the next view even if its disk is full by then, so the space for
  // that file is reserved now, with room to grow. If the disk is full already, the space that the
  // previous file has freed still suffices for a view of the present size.
  constexpr std::size_t growth_bytes = 16u << 10;
  if (!reserve_replacement(storage, file, 2 * bytes.size() + growth_bytes))
    (void)reserve_replacement(storage, file, bytes.size() + sizeof(XXH64_canonical_t));
  return stored;
}

result<cluster_view> load_view(disk& storage, const std::string& file) {
  constexpr auto checksum_bytes = sizeof(XXH64_canonical_t);
  // A second read distinguishes a damaged file from a transient read error.
  for (int attempt = 0; attempt < 2; ++attempt) {
    auto content = read_whole_file(storage, file, view_file_bytes_max);
    if (!content) return content.error();
    // The file is the checksum, followed by the encoded view.
    const auto bytes = std::string_view{*content}.substr(std::min(checksum_bytes, content->size()));
    if (content->starts_with(view_checksum(bytes))) return decode_view(bytes);
  }
  return failure{errc::corrupted, file + ": is damaged"};
}

}  // namespace understudy
