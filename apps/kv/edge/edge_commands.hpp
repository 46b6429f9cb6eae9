#pragma once
/// The commands that the edge answers by itself: about the connection, the protocol and the server.
/// Pure: what they need to know of the outside is in edge_facts.

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/commands/transaction.hpp"
#include "apps/kv/resp/resp_writer.hpp"
#include "apps/kv/scripts/known_scripts.hpp"
#include "runtime/service/submit_options.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace kv {

/// How a connection's commands are understood and answered.
struct terms {
  enum class replies : std::uint8_t { all, none, skip_next, skip };
  enum setting : std::uint8_t { database = 1, acknowledging = 2, reading = 4 };

  bool resp3 = false;
  replies told = replies::all;  ///< CLIENT REPLY; skip: not of the command that is being taken
  /// When commands are answered: CLIENT ACKNOWLEDGE; nullopt: as the service is configured.
  std::optional<us::acknowledgement> acknowledge;
  /// Who answers commands that only read: CLIENT READS.
  us::read_policy reads;
  /// Settings of which the newest order was refused. What comes behind it, perhaps sent together
  /// with it, is meant for another database or durability: until one is taken, nothing is executed.
  unsigned refused = 0;

  friend bool operator==(const terms&, const terms&) = default;
};

/// What one connection has agreed on.
struct session : terms {
  std::uint64_t id = 0;
  std::string peer;  ///< "127.0.0.1:50568"
  us::time_point since{};
  std::string name;     ///< CLIENT SETNAME
  std::string library;  ///< CLIENT SETINFO
  std::string library_version;
  std::unique_ptr<transaction> queue;  ///< since MULTI
  watched_keys watched;
  us::log_index seen;  ///< the newest that an answer has seen or done
  std::string known;   ///< the same where every replica has a log of its own: see us::outcome::seen
};

/// What the commands tell about the server. One per edge.
struct edge_facts {
  std::string node;
  std::string cluster;
  std::string local;  ///< where the edge listens
  std::uint16_t port = 0;
  std::size_t clients_max = 10'000;
  std::size_t clients = 0;
  std::uint64_t connections_total = 0;
  std::uint64_t commands_total = 0;
  us::time_point since{};
  us::read_policy reads;  ///< of a new connection, and after RESET
  bool loading = false;  ///< the node still reads its disk: nothing about keys is executed
  std::shared_ptr<sent_scripts> scripts = std::make_shared<sent_scripts>();
  std::function<us::time_point()> now = [] { return us::time_point{}; };
  /// Calls its argument for every connection.
  std::function<void(const std::function<void(const session&)>&)> each_session;
};

enum class after_reply { go_on, close };

/// Answers a command whose `run` is null. `arguments` has as many as its arity asks for.
after_reply answer_at_edge(const command& what, std::span<const std::string_view> arguments,
                           session& who, const edge_facts& facts, resp_writer& writer);

}  // namespace kv
