#pragma once
/// The rules of the first frame on a connection: who may speak to whom. Pure.
///
/// The dialling side sends Hello and waits; the accepting side answers Hello, or Refused and
/// closes. Before a valid Hello nothing else is accepted.

#include <understudy/config.hpp>

#include "messages/frame.hpp"
#include "runtime/node/context.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace understudy {

/// The version of the link protocol. A node rejects a peer that has a lower version.
constexpr std::uint32_t link_version = 1;

/// A Hello or Refused is never larger.
constexpr std::size_t hello_bytes_max = 4096;

struct hello {
  std::uint32_t version = 0;
  std::string cluster;
  std::string node;
  std::string expected_node;
  std::uint64_t incarnation = 0;
  cluster_id id;
  /// The sender's address in the sender's configuration file. A caller that has verified the
  /// sender's location by other means clears the address before it calls refusal().
  std::string address;
};

/// Why a connection does not become a link; no text: it does.
struct link_rejection {
  std::string reason;
  node_id foreign_node =
      {};  ///< not none: this one seems to belong to another cluster of the same name
};

/// `address`: this node's own.
frame make_hello(const node_context& self, const endpoint& address, std::string_view expected_node);
frame make_rejection(const node_context& self, const link_rejection& rejection);

/// Returns nullopt if the frame is not a Hello, is malformed or lacks the sender's address.
std::optional<hello> read_hello(const frame& f);
/// The reason, when the frame is Refused.
std::optional<link_rejection> read_rejection(const frame& f);

/// Why this node does not talk to who says `h`. `dialled`: the node that this side wanted to reach,
/// empty on the accepting side. `known_at`: where this node reaches one of that name; null: the
/// cluster has none.
link_rejection check_hello(const node_context& self, const hello& handshake,
                           std::string_view dialled, const endpoint* expected_address);

/// Of each pair one node dials, so that there is one connection. The other one only knocks.
inline bool should_dial(std::string_view self, std::string_view other) {
  return self < other;
}

}  // namespace understudy
