#pragma once
/// The table of the kinds of code that an application gives to a node, and a program that has code
/// of each kind. A test plants a bug in one kind, and checks that the rule for crashes contains it
/// (runtime/node/crashes/parking.hpp). The simulations, the swarm and the tests with real processes
/// all walk this table.

#include <understudy/app.hpp>

#include <array>
#include <set>
#include <string>
#include <string_view>

#include "tests/support/fragile.capnp.h"

namespace understudy::fragile {

/// What makes a kind of code run.
enum class trigger {
  /// A client sends a Trigger to the receiver, and repeats it until the code has run.
  client,
  /// Like `client`, but through two nodes at once, so that the writes conflict.
  conflict,
  /// An entity takes a Trigger once, and stores an item of background work.
  item,
  connection,  ///< A client sends its key over a connection from an address of its own.
  start,       ///< The start of a node.
  stop,        ///< The graceful stop of a node.
};

enum class needs { nothing, one_leader, several_writers, partitions };

struct code_kind {
  std::string_view name;
  /// The name of the code in the status. "{}" stands for the service.
  std::string_view handler;
  trigger started_by;
  /// Where the client's request goes: "gadget", "procedure", "EditDraft", "CountDrafts", an
  /// actor, or "login" for a request whose bearer token is the key.
  std::string_view receiver = {};
  bool has_key = true;
  bool is_on_event_loop = true;
  needs requirement = needs::nothing;
};

// clang-format off
inline constexpr auto code_kinds = std::to_array<code_kind>({
    // name               handler                           started by           receiver       key    loop
    {"request",          "Trigger to gadget of {}",         trigger::client,     "gadget"},
    {"record_request",   "EditDraft of {}",                 trigger::client,     "EditDraft"},
    {"key_function",     "keys of EditDraft of {}",         trigger::client,     "EditDraft"},
    {"partition_by",     "partition_by of {}",              trigger::client,     "gadget",      true,  true, needs::partitions},
    {"reply_merge",      "merge of replies of {}",          trigger::client,     "CountDrafts", true,  true, needs::partitions},
    {"merge",            "merge of Draft of {}",            trigger::conflict,   "EditDraft",   true,  true, needs::several_writers},
    {"message",          "Note to gadget of {}",            trigger::item,       "gadget"},
    {"timer",            "Ring to gadget of {}",            trigger::item,       "gadget"},
    {"answer",           "Mail to gadget of {}",            trigger::item,       "gadget"},
    {"step",   "steps and cancellations of procedure of {}", trigger::item,      "procedure",   true,  true, needs::one_leader},
    {"effect",           "Mail to mailer of {}",            trigger::item,       "gadget",      true,  false},
    {"periodic_task",    "periodic task of {}",             trigger::start,      "",            false},
    {"commit_hook",      "on_commit",                       trigger::start,      "",            false},
    {"span_hook",        "on_span",                         trigger::client,     "gadget",      false},
    {"constructor",      "actor artisan",                   trigger::start,      "",            false},
    {"start",            "actor artisan",                   trigger::start,      "",            false},
    {"callback",         "actor artisan",                   trigger::start,      "",            false},
    {"job",              "actor artisan",                   trigger::start,      "",            false, false},
    {"stop",             "stop() of actor artisan",         trigger::stop,       "",            false},
    {"destructor",       "destructor of actor artisan",     trigger::stop,       "",            false},
    {"singleton",        "actor foreman",                   trigger::start,      "",            false},
    {"actor_request",    "Trigger to artisan",              trigger::client,     "artisan"},
    {"request_callback", "Trigger to artisan",              trigger::client,     "artisan"},
    {"request_job",      "Trigger to artisan",              trigger::client,     "artisan",     true,  false},
    {"caf_request",      "Trigger to apprentice",           trigger::client,     "apprentice",  true,  false},
    {"caf_message",      "ordinary CAF actors",             trigger::start,      "",            false, false},
    {"connection",       "actor visitor",                   trigger::connection},
    {"authenticate",     "authenticate",                    trigger::client,     "login",       true,  false},
});
// clang-format on

/// The helper that several handlers of each class call. See shared_bug_drill.hpp.
inline constexpr code_kind shared_helper{"shared_helper", "", trigger::start};

/// Returns the row `name`. Throws if there is none.
const code_kind& find_code_kind(std::string_view name);

/// The release that all nodes of this process run. Entities have no data members, so it is global.
struct faulty_release {
  std::string_view kind = {};  ///< The code that the test watches.
  Bug bug = Bug::NONE;
  std::set<std::string> bad_keys = {};     ///< The keys that hit the bug. If empty, all do.
  std::set<std::string> passed_keys = {};  ///< The keys for which that code has run to its end.
};
faulty_release& current_release();

/// Adds code of each kind to `program`, and to its service `target`. Flows need `has_one_leader`.
/// The program gets a hook for spans only if the test watches that, because it turns tracing on.
void add_faulty_code(app& program, service& target, bool has_one_leader);

}  // namespace understudy::fragile
