#include "actors/leader_follower/recovery/recovery_state.hpp"

#include "actors/leader_follower/role_actor.hpp"
#include "runtime/bytes.hpp"
#include "runtime/mutants.hpp"
#include "runtime/ports/whole_file.hpp"
#include "runtime/storage/log/segment_files.hpp"

#include <xxhash.h>

#include <algorithm>
#include <stdexcept>

namespace understudy {

namespace {

constexpr std::uint64_t recovery_magic = 0x474e4453444e5553;
// File layout: magic u64, version u32, kind u32, disk id u64, initial member count u32, the initial
// members (node u64, disk id u64), boot id u64, flags u32, XXH3 of all preceding bytes u64.
constexpr std::uint32_t recovery_format_version = 1;
constexpr std::uint32_t votes_intact_flag = 1;
constexpr std::uint32_t witness_flag = 2;
constexpr std::uint32_t rolled_back_flag = 4;
constexpr std::uint32_t diverged_flag = 8;
// The upper bits of the flags hold bits of file_id_of(), which reveal a copied file.
constexpr std::uint32_t file_identity_mask = ~std::uint32_t{15};
constexpr std::size_t fixed_bytes = 28;
constexpr std::size_t boot_and_flags_bytes = 12;
constexpr std::size_t initial_member_bytes = 16;
constexpr std::size_t initial_members_max = 4096;

std::string encode_recovery_state(const recovery_state& recovery, std::uint32_t file_identity) {
  std::string bytes;
  put_u64(bytes, recovery_magic);
  put_u32(bytes, recovery_format_version);
  put_u32(bytes, static_cast<std::uint32_t>(recovery.kind));
  put_u64(bytes, recovery.disk_id);
  put_u32(bytes, static_cast<std::uint32_t>(recovery.initial_members.size()));
  for (const auto& f : recovery.initial_members) {
    put_u64(bytes, f.node.value);
    put_u64(bytes, f.disk_id);
  }
  put_u64(bytes, recovery.boot_id);
  put_u32(bytes, (recovery.votes_intact ? votes_intact_flag : 0) |
                     (recovery.witness ? witness_flag : 0) |
                     (recovery.rolled_back ? rolled_back_flag : 0) |
                     (recovery.diverged ? diverged_flag : 0) | file_identity);
  put_u64(bytes, XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

/// Parses the recovery state file. `file_identity` identifies the file from which `bytes` were
/// read.
result<recovery_state> decode_recovery_state(std::string_view bytes, std::uint32_t file_identity,
                                             const std::string& path) {
  const failure corrupted{errc::corrupted, path + ": is damaged"};
  if (bytes.size() < fixed_bytes + 8 || get_u64(bytes.data()) != recovery_magic) return corrupted;
  const auto version = get_u32(bytes.data() + 8);
  if (version > recovery_format_version)
    return newer_format_error(path, "written in format", version, recovery_format_version);
  const std::size_t count = get_u32(bytes.data() + 24);
  const auto kind = get_u32(bytes.data() + 12);
  const auto members_end = fixed_bytes + count * initial_member_bytes;
  const auto length = members_end + boot_and_flags_bytes;
  if (count > initial_members_max || bytes.size() != length + 8 || kind < 1 || kind > 3 ||
      XXH3_64bits(bytes.data(), length) != get_u64(bytes.data() + length))
    return corrupted;
  recovery_state found{static_cast<recovery_kind>(kind), get_u64(bytes.data() + 16), {}};
  for (std::size_t i = 0; i < count; ++i) {
    const auto* record = bytes.data() + fixed_bytes + i * initial_member_bytes;
    found.initial_members.push_back({{get_u64(record)}, get_u64(record + 8)});
  }
  const auto flags = get_u32(bytes.data() + members_end + 8);
  found.boot_id = get_u64(bytes.data() + members_end);
  found.votes_intact = (flags & votes_intact_flag) != 0;
  found.witness = (flags & witness_flag) != 0;
  found.rolled_back = (flags & rolled_back_flag) != 0;
  found.diverged = (flags & diverged_flag) != 0;
  found.is_copy = file_identity != 0 && (flags & file_identity_mask) != 0 &&
                  (flags & file_identity_mask) != file_identity;
  return found;
}

}  // namespace

result<recovery_state> load_recovery_state(disk& storage, const std::string& path) {
  auto opened = storage.open(path, open_mode::read);
  if (!opened) return opened.error();
  std::string bytes(
      fixed_bytes + initial_members_max * initial_member_bytes + boot_and_flags_bytes + 9, '\0');
  auto bytes_read = (*opened)->read_at(0, std::as_writable_bytes(std::span{bytes}));
  if (!bytes_read) return bytes_read.error();
  return decode_recovery_state(std::string_view{bytes}.substr(0, *bytes_read),
                               file_id_of(**opened) & file_identity_mask, path);
}

status store_recovery_state(disk& storage, const std::string& path,
                            const recovery_state& recovery) {
  return replace_file(storage, path, [&](const file& target) {
    return encode_recovery_state(recovery, file_id_of(target) & file_identity_mask);
  });
}

std::optional<recovery_state> read_recovery_state(message::RecoveryStateReply::Reader reply) {
  const auto kind = reply.getKind();
  if (kind < 1 || kind > 3) return std::nullopt;
  recovery_state found{static_cast<recovery_kind>(kind), reply.getDiskId(), {}};
  for (auto f : reply.getInitialMembers())
    found.initial_members.push_back({{f.getNode()}, f.getDiskId()});
  return found;
}

typed_handler recovery_state_handler(role_base* self) {
  return on<message::RecoveryStateRequest>([self](auto request, const sender& from) {
    if (self->is_ending()) return;
    const auto& local_state = self->store().recovery;
    self->send_to<message::RecoveryStateReply>(
        from.node, [&](message::RecoveryStateReply::Builder reply) {
          reply.setRequesterDiskId(request.getDiskId());
          reply.setKind(static_cast<std::uint8_t>(local_state.kind));
          reply.setDiskId(local_state.disk_id);
          auto list =
              reply.initInitialMembers(static_cast<unsigned>(local_state.initial_members.size()));
          for (unsigned i = 0; i < list.size(); ++i) {
            list[i].setNode(local_state.initial_members[i].node.value);
            list[i].setDiskId(local_state.initial_members[i].disk_id);
          }
        });
  });
}

void persist_recovery_state(role_base* self, recovery_state next, std::function<void()> on_done) {
  // Write a log record first, so that the log is not empty. If only the log is lost later, the next
  // start can detect the loss.
  self->log().store_vote(self->log().vote(), [self, next, on_done = std::move(on_done)] {
    if (self->is_ending()) return;
    self->hold_store();
    self->run_job(
        lane::bulk,
        [next, storage = self->node().ports.disk, path = self->store().recovery_path] {
          return store_recovery_state(*storage, path, next);
        },
        [self, next, on_done](const status& stored) {
          if (!stored) throw std::runtime_error{stored.error().text};
          self->store().recovery = next;
          on_done();
          self->release_store();
        });
  });
}

namespace rules {

std::vector<initial_member> find_initial_members(
    node_id self, const recovery_state& local_state,
    const std::map<node_id, recovery_state>& peer_states) {
  const initial_member local_member{self, local_state.disk_id};
  for (const auto& [node, peer_state] : peer_states) {
    const auto& members = peer_state.initial_members;
    if (peer_state.can_vote() &&
        std::find(members.begin(), members.end(), local_member) != members.end())
      return members;
  }
  return {};
}

bootstrap_decision decide_bootstrap(node_id self, const recovery_state& local_state,
                                    const std::map<node_id, recovery_state>& peer_states,
                                    std::size_t member_count) {
  if (!find_initial_members(self, local_state, peer_states).empty())
    return bootstrap_decision::join;
  const bool exists = std::any_of(peer_states.begin(), peer_states.end(), [](const auto& each) {
    return each.second.kind != recovery_kind::fresh;
  });
  if (exists)
    return mutant(bug::votes_after_disk_loss) ? bootstrap_decision::bootstrap
                                              : bootstrap_decision::recover;
  return peer_states.size() + 1 >= member_count ? bootstrap_decision::bootstrap
                                                : bootstrap_decision::wait;
}

}  // namespace rules
}  // namespace understudy
