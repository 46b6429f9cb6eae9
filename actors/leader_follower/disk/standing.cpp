#include "actors/leader_follower/disk/standing.hpp"

#include "actors/leader_follower/role_actor.hpp"
#include "runtime/bytes.hpp"
#include "runtime/log/segment_files.hpp"
#include "runtime/mutants.hpp"
#include "runtime/ports/whole_file.hpp"

#include <xxhash.h>

#include <algorithm>
#include <stdexcept>

namespace us {

namespace {

constexpr std::uint64_t magic = 0x474e4453444e5553;
// File layout: magic u64, version u32, kind u32, disk u64, founder count u32, the founders (node
// u64, disk u64), boot u64, flags u32, XXH3 of all preceding bytes u64.
constexpr std::uint32_t standing_format_version = 1;
constexpr std::uint32_t keeps_votes_flag = 1;
constexpr std::uint32_t witness_flag = 2;
constexpr std::uint32_t went_back_flag = 4;
constexpr std::uint32_t overruled_flag = 8;
constexpr std::uint32_t made_bits = ~std::uint32_t{15};  // of made_of(), which shows copies
constexpr std::size_t fixed_bytes = 28;
constexpr std::size_t boot_and_flags_bytes = 12;
constexpr std::size_t initial_member_bytes = 16;
constexpr std::size_t initial_members_max = 4096;

std::string encode(const standing& what, std::uint32_t made) {
  std::string bytes;
  put_u64(bytes, magic);
  put_u32(bytes, standing_format_version);
  put_u32(bytes, static_cast<std::uint32_t>(what.kind));
  put_u64(bytes, what.disk);
  put_u32(bytes, static_cast<std::uint32_t>(what.initial_members.size()));
  for (const auto& f : what.initial_members) {
    put_u64(bytes, f.node.value);
    put_u64(bytes, f.disk);
  }
  put_u64(bytes, what.boot);
  put_u32(bytes, (what.keeps_votes ? keeps_votes_flag : 0) | (what.witness ? witness_flag : 0) |
                     (what.went_back ? went_back_flag : 0) | (what.overruled ? overruled_flag : 0) |
                     made);
  put_u64(bytes, XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

/// `made`: of the file that it was read from.
result<standing> decode(std::string_view bytes, std::uint32_t made, const std::string& path) {
  const failure damaged{errc::corrupted, path + ": is damaged"};
  if (bytes.size() < fixed_bytes + 8 || get_u64(bytes.data()) != magic) return damaged;
  const auto version = get_u32(bytes.data() + 8);
  if (version > standing_format_version)
    return newer_format(path, "written in format", version, standing_format_version);
  const std::size_t count = get_u32(bytes.data() + 24);
  const auto kind = get_u32(bytes.data() + 12);
  const auto founders_end = fixed_bytes + count * initial_member_bytes;
  const auto length = founders_end + boot_and_flags_bytes;
  if (count > initial_members_max || bytes.size() != length + 8 || kind < 1 || kind > 3 ||
      XXH3_64bits(bytes.data(), length) != get_u64(bytes.data() + length))
    return damaged;
  standing found{static_cast<standing_kind>(kind), get_u64(bytes.data() + 16), {}};
  for (std::size_t i = 0; i < count; ++i) {
    const auto* at = bytes.data() + fixed_bytes + i * initial_member_bytes;
    found.initial_members.push_back({{get_u64(at)}, get_u64(at + 8)});
  }
  const auto flags = get_u32(bytes.data() + founders_end + 8);
  found.boot = get_u64(bytes.data() + founders_end);
  found.keeps_votes = (flags & keeps_votes_flag) != 0;
  found.witness = (flags & witness_flag) != 0;
  found.went_back = (flags & went_back_flag) != 0;
  found.overruled = (flags & overruled_flag) != 0;
  found.copied = made != 0 && (flags & made_bits) != 0 && (flags & made_bits) != made;
  return found;
}

}  // namespace

result<standing> load_standing(disk& where, const std::string& path) {
  auto opened = where.open(path, open_mode::read);
  if (!opened) return opened.error();
  std::string bytes(fixed_bytes + initial_members_max * initial_member_bytes + boot_and_flags_bytes + 9, '\0');
  auto got = (*opened)->read_at(0, std::as_writable_bytes(std::span{bytes}));
  if (!got) return got.error();
  return decode(std::string_view{bytes}.substr(0, *got), made_of(**opened) & made_bits, path);
}

status store_standing(disk& where, const std::string& path, const standing& what) {
  return replace_file(where, path,
                      [&](const file& into) { return encode(what, made_of(into) & made_bits); });
}

std::optional<standing> read_standing(message::StandingReply::Reader reply) {
  const auto kind = reply.getKind();
  if (kind < 1 || kind > 3) return std::nullopt;
  standing found{static_cast<standing_kind>(kind), reply.getDisk(), {}};
  for (auto f : reply.getInitialMembers()) found.initial_members.push_back({{f.getNode()}, f.getDisk()});
  return found;
}

typed_handler recovery_state_handler(role_base* self) {
  return on<message::StandingQuery>([self](auto query, const sender& from) {
    if (self->ending()) return;
    const auto& own = self->store().standing;
    self->send_to<message::StandingReply>(from.node, [&](message::StandingReply::Builder reply) {
      reply.setAsker(query.getDisk());
      reply.setKind(static_cast<std::uint8_t>(own.kind));
      reply.setDisk(own.disk);
      auto list = reply.initInitialMembers(static_cast<unsigned>(own.initial_members.size()));
      for (unsigned i = 0; i < list.size(); ++i) {
        list[i].setNode(own.initial_members[i].node.value);
        list[i].setDisk(own.initial_members[i].disk);
      }
    });
  });
}

void store_standing_durably(role_base* self, standing next, std::function<void()> then) {
  // A record in the log shows, should it be lost alone, that there was one.
  self->log().store_vote(self->log().vote(), [self, next, then = std::move(then)] {
    if (self->ending()) return;
    self->hold_store();
    self->run_job(
        lane::bulk,
        [next, where = self->node().ports.disk, path = self->store().standing_path] {
          return store_standing(*where, path, next);
        },
        [self, next, then](const status& stored) {
          if (!stored) throw std::runtime_error{stored.error().text};
          self->store().standing = next;
          then();
          self->release_store();
        });
  });
}

namespace rules {

std::vector<initial_member> find_initial_members(node_id self, const standing& own,
                                   const std::map<node_id, standing>& peer_states) {
  const initial_member me{self, own.disk};
  for (const auto& [node, peer_state] : peer_states) {
    const auto& all = peer_state.initial_members;
    if (peer_state.votes() && std::find(all.begin(), all.end(), me) != all.end()) return all;
  }
  return {};
}

bootstrap_decision decide_bootstrap(node_id self, const standing& own,
                        const std::map<node_id, standing>& peer_states, std::size_t member_count) {
  if (!find_initial_members(self, own, peer_states).empty()) return bootstrap_decision::joins;
  const bool exists = std::any_of(peer_states.begin(), peer_states.end(), [](const auto& each) {
    return each.second.kind != standing_kind::fresh;
  });
  if (exists) return mutant(bug::votes_after_disk_loss) ? bootstrap_decision::founds : bootstrap_decision::recovers;
  return peer_states.size() + 1 >= member_count ? bootstrap_decision::founds : bootstrap_decision::waits;
}

}  // namespace rules
}  // namespace us
