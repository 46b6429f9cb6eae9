#include "apps/kv/commands/commands.hpp"

#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/local_functions.hpp"
#include "apps/kv/commands/routing.hpp"
#include "apps/kv/scans/expiry_sweep.hpp"
#include "apps/kv/scans/keyspace.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <map>
#include <memory>
#include <vector>

namespace kv {

namespace {

constexpr unsigned read_fast = command::readonly | command::fast;
constexpr unsigned write_fast = command::write | command::fast;
constexpr unsigned write_denyoom = command::write | command::denyoom;
constexpr unsigned write_denyoom_fast = write_denyoom | command::fast;
constexpr unsigned handshake = command::before_login | command::before_view;
constexpr command_extras expiry_conditions{.picks_winner_with = {"NX", "XX", "GT", "LT"}};

// Columns: name, arity, function, flags, first key, last key, key step, since, summary, extras.
// clang-format off
constexpr command command_table[] = {
    {"get", 2, run::get, read_fast, 1, 1, 1, "1.0.0", "Reads a value"},
    {"set", -3, run::set, write_denyoom, 1, 1, 1,
     "1.0.0", "Writes a value", {.picks_winner_with = {"NX", "XX", "GET"}}},
    {"setnx", 3, run::setnx, write_denyoom_fast | command::picks_winner, 1, 1, 1,
     "1.0.0", "Writes a value if the key is absent"},
    {"setex", 4, run::setex, write_denyoom, 1, 1, 1,
     "2.0.0", "Writes a value with a TTL in seconds"},
    {"psetex", 4, run::psetex, write_denyoom, 1, 1, 1,
     "2.6.0", "Writes a value with a TTL in milliseconds"},
    {"getset", 3, run::getset,
     write_denyoom_fast | command::picks_winner | command::returns_value, 1, 1, 1,
     "1.0.0", "Writes, returns the old value"},
    {"getdel", 2, run::getdel, write_fast | command::picks_winner | command::returns_value, 1, 1, 1,
     "6.2.0", "Reads and deletes"},
    {"getex", -2, run::getex, write_fast | command::returns_value, 1, 1, 1,
     "6.2.0", "Reads and changes the expiry"},
    {"mget", -2, run::mget, read_fast, 1, -1, 1, "1.0.0", "Reads several values"},
    {"mset", -3, run::mset, write_denyoom, 1, -1, 2, "1.0.1", "Writes several values"},
    {"msetnx", -3, run::msetnx, write_denyoom | command::picks_winner, 1, -1, 2,
     "1.0.1", "Writes several values if all keys are absent"},
    {"append", 3, run::append, write_denyoom_fast | command::rewrites_value, 1, 1, 1,
     "2.0.0", "Adds to the end of a value"},
    {"strlen", 2, run::strlen, read_fast, 1, 1, 1, "2.2.0", "Returns the length of a value"},
    {"getrange", 4, run::getrange, command::readonly, 1, 1, 1, "2.4.0", "Reads part of a value"},
    {"substr", 4, run::getrange, command::readonly, 1, 1, 1, "1.0.0", "Reads part of a value"},
    {"setrange", 4, run::setrange, write_denyoom | command::rewrites_value, 1, 1, 1,
     "2.2.0", "Writes part of a value"},
    {"incr", 2, run::incr, write_denyoom_fast, 1, 1, 1, "1.0.0", "Adds one"},
    {"decr", 2, run::decr, write_denyoom_fast, 1, 1, 1, "1.0.0", "Subtracts one"},
    {"incrby", 3, run::incrby, write_denyoom_fast, 1, 1, 1, "1.0.0", "Adds an integer"},
    {"decrby", 3, run::decrby, write_denyoom_fast, 1, 1, 1, "1.0.0", "Subtracts an integer"},
    {"incrbyfloat", 3, run::incrbyfloat, write_denyoom_fast | command::rewrites_value, 1, 1, 1,
     "2.6.0", "Adds a number"},
    {"del", -2, run::del, command::write, 1, -1, 1, "1.0.0", "Deletes keys"},
    {"unlink", -2, run::del, write_fast, 1, -1, 1, "4.0.0", "Deletes keys"},
    {"exists", -2, run::exists, read_fast, 1, -1, 1, "1.0.0", "Counts the given keys that exist"},
    {"touch", -2, run::exists, read_fast, 1, -1, 1, "3.2.1", "Counts the given keys that exist"},
    {"type", 2, run::type, read_fast, 1, 1, 1, "1.0.0", "Returns the type of a value"},
    {"copy", -3, run::copy, write_denyoom, 1, 2, 1,
     "6.2.0", "Copies a value to another key", {.picks_winner_without = "REPLACE"}},
    {"rename", 3, run::rename, command::write | command::picks_winner, 1, 2, 1,
     "1.0.0", "Renames a key"},
    {"renamenx", 3, run::renamenx, write_fast | command::picks_winner, 1, 2, 1,
     "1.0.0", "Renames a key if the new key is absent"},
    {"expire", -3, run::expire, write_fast, 1, 1, 1,
     "1.0.0", "Sets the TTL in seconds", expiry_conditions},
    {"pexpire", -3, run::pexpire, write_fast, 1, 1, 1,
     "2.6.0", "Sets the TTL in milliseconds", expiry_conditions},
    {"expireat", -3, run::expireat, write_fast, 1, 1, 1,
     "1.2.0", "Sets the expiry time in Unix seconds", expiry_conditions},
    {"pexpireat", -3, run::pexpireat, write_fast, 1, 1, 1,
     "2.6.0", "Sets the expiry time in Unix milliseconds", expiry_conditions},
    {"ttl", 2, run::ttl, read_fast, 1, 1, 1, "1.0.0", "Returns the TTL in seconds"},
    {"pttl", 2, run::pttl, read_fast, 1, 1, 1, "2.6.0", "Returns the TTL in milliseconds"},
    {"expiretime", 2, run::expiretime, read_fast, 1, 1, 1,
     "7.0.0", "Returns the expiry time in Unix seconds"},
    {"pexpiretime", 2, run::pexpiretime, read_fast, 1, 1, 1,
     "7.0.0", "Returns the expiry time in Unix milliseconds"},
    {"persist", 2, run::persist, write_fast, 1, 1, 1, "2.2.0", "Removes the expiry"},
    {"watch", -2, run::watch, command::fast | command::not_queued | command::picks_winner, 1, -1, 1,
     "2.2.0", "Aborts the next EXEC if a key changes"},
    {"keys", 2, run::keys, command::readonly | command::full_scan, 0, 0, 0,
     "1.0.0", "Finds keys by pattern", {.route = routes::all_with_concatenation}},
    {"scan", -2, run::scan, command::readonly | command::partial_scan, 0, 0, 0,
     "2.8.0", "Iterates over all keys", {.route = routes::by_cursor}},
    {"dbsize", 1, run::dbsize, read_fast, 0, 0, 0,
     "1.0.0", "Counts the keys", {.route = routes::all_with_sum}},
    {"randomkey", 1, run::randomkey, command::readonly | command::full_scan, 0, 0, 0,
     "1.0.0", "Returns a random key", {.route = routes::all_with_one_reply}},
    {"flushdb", -1, run::flush, command::write | command::destructive, 0, 0, 0,
     "1.0.0", "Deletes all keys", {.route = routes::all_with_ok}},
    {"flushall", -1, run::flush, command::write | command::destructive, 0, 0, 0,
     "1.0.0", "Deletes all keys", {.route = routes::all_with_ok}},
    {"ping", -1, nullptr, command::fast | command::before_view, 0, 0, 0,
     "1.0.0", "Tests the connection", {.run_locally = local_commands::ping}},
    {"echo", 2, nullptr, command::fast, 0, 0, 0,
     "1.0.0", "Returns its argument", {.run_locally = local_commands::echo}},
    {"hello", -1, nullptr, command::fast | handshake, 0, 0, 0,
     "6.0.0", "Chooses the protocol version", {.run_locally = local_commands::hello}},
    {"auth", -2, nullptr, command::fast | handshake, 0, 0, 0,
     "1.0.0", "Authenticates", {.run_locally = local_commands::auth}},
    {"acl", -2, nullptr, 0, 0, 0, 0,
     "6.0.0", "Describes users", {.run_locally = local_commands::acl}},
    {"select", 2, nullptr, command::fast, 0, 0, 0,
     "1.0.0", "Chooses the database: 0", {.run_locally = local_commands::select}},
    {"command", -1, nullptr, 0, 0, 0, 0,
     "2.8.13", "Describes commands", {.run_locally = local_commands::command}},
    {"client", -2, nullptr, 0, 0, 0, 0,
     "2.4.0", "Describes and names connections", {.run_locally = local_commands::client}},
    {"info", -1, nullptr, command::before_view, 0, 0, 0,
     "1.0.0", "Describes the server", {.run_locally = local_commands::info}},
    {"config", -2, nullptr, 0, 0, 0, 0,
     "2.0.0", "Reads the configuration", {.run_locally = local_commands::config}},
    {"multi", 1, nullptr, command::fast | command::not_queued, 0, 0, 0,
     "1.2.0", "Begins a transaction", {.run_locally = local_commands::multi}},
    {"exec", 1, nullptr, command::not_queued, 0, 0, 0, "1.2.0", "Executes a transaction"},
    {"discard", 1, nullptr, command::fast | command::not_queued, 0, 0, 0,
     "2.0.0", "Discards a transaction", {.run_locally = local_commands::discard}},
    {"unwatch", 1, nullptr, command::fast, 0, 0, 0,
     "2.2.0", "Stops watching all keys", {.run_locally = local_commands::unwatch}},
    {"quit", -1, nullptr, command::fast | command::not_queued | handshake, 0, 0, 0,
     "1.0.0", "Closes the connection", {.run_locally = local_commands::quit}},
    {"reset", 1, nullptr, command::fast | command::not_queued | handshake, 0, 0, 0,
     "6.2.0", "Resets the connection", {.run_locally = local_commands::reset}},
};
// clang-format on

// The commands by name, in a hash table with linear probing that is at most a quarter full.
constexpr std::size_t command_name_bytes_max = 16;
constexpr std::size_t name_slot_count = std::bit_ceil(4 * std::size(command_table));

constexpr std::size_t first_slot_of(std::string_view name) {
  constexpr unsigned lower_case_bit = 'a' ^ 'A';
  std::size_t hash = 0;
  for (const char each : name)
    hash = hash * 31 + (static_cast<unsigned char>(each) | lower_case_bit);
  return hash % name_slot_count;
}

constexpr std::size_t next_slot(std::size_t slot) {
  return (slot + 1) % name_slot_count;
}

constexpr auto name_index = [] {
  std::array<const command*, name_slot_count> index = {};
  std::array<bool, name_slot_count> is_taken = {};
  for (const auto& each : command_table) {
    auto slot = first_slot_of(each.name);
    while (is_taken[slot]) slot = next_slot(slot);
    is_taken[slot] = true;
    index[slot] = &each;
  }
  return index;
}();

std::uint64_t next_random_seed() {
  static std::atomic<std::uint64_t> calls{0};
  return calls.fetch_add(1, std::memory_order_relaxed);
}

using argument_list = capnp::List<capnp::Data>::Reader;

std::vector<std::string_view> argument_views(argument_list args) {
  std::vector<std::string_view> views;
  views.reserve(args.size());
  for (auto argument : args) views.push_back(text_of(argument));
  return views;
}

/// Returns the first of the command's options that is one of `wanted`, or an empty string.
std::string_view find_option(argument_list args, std::span<const std::string_view> wanted) {
  constexpr unsigned first_option = 3;  // Follows the name and two arguments, as in SET key value.
  for (unsigned i = first_option; i < args.size(); ++i)
    for (const auto each : wanted)
      if (!each.empty() && equals_ignoring_case(text_of(args[i]), each)) return each;
  return {};
}

/// Returns the name of the command, with the deciding option if any, if it picks one winner among
/// concurrent clients (command::picks_winner), or rewrites a value. Otherwise returns an empty
/// string.
std::string condition_of(const command& spec, argument_list args) {
  const auto quoted_name = [&spec] { return "'" + std::string{spec.name} + "'"; };
  if (spec.has(command::picks_winner) || spec.has(command::rewrites_value)) return quoted_name();

  const auto& required = spec.extras.picks_winner_without;
  if (!required.empty() && find_option(args, {&required, 1}).empty())
    return quoted_name() + " without " + std::string{required};

  // Most commands have no such options, and MSET may have many arguments.
  const auto& conditions = spec.extras.picks_winner_with;
  if (conditions.front().empty()) return {};
  const auto found = find_option(args, conditions);
  if (found.empty()) return {};
  return quoted_name() + " with " + std::string{found};
}

void refuse_condition(const std::string& condition, Reply::Builder reply) {
  reply.setError(("ERR " + condition +
                  " needs replication = \"leader-follower\": with several writers, two clients can "
                  "both win, and one's change is then lost. To accept that, set allow_two_winners "
                  "= true in the table [kv]")
                     .c_str());
}

// Looks up the command and checks its arguments. On failure, sets an error reply and returns null.
const command* resolve_command(argument_list args, Reply::Builder reply, bool refuses_conditions) {
  if (args.size() == 0) {
    reply.setError("ERR empty command");
    return nullptr;
  }
  const auto* spec = find_command(text_of(args[0]));
  if (spec == nullptr || spec->run == nullptr) {
    reply.setError(unknown_command_text(argument_views(args)).c_str());
    return nullptr;
  }
  if (!spec->accepts_argument_count(args.size())) {
    reply.setError(wrong_arity_text(spec->name).c_str());
    return nullptr;
  }
  if (!refuses_conditions) return spec;
  const auto condition = condition_of(*spec, args);
  if (condition.empty()) return spec;
  refuse_condition(condition, reply);
  return nullptr;
}

void run_command(understudy::records<Value>& records, const command& spec, argument_list args,
                 Reply::Builder reply, bool is_sole_read) {
  command_context c{records, args, reply, spec, records.now_ms(), next_random_seed(), is_sole_read};
  spec.run(c);
}

void execute_command(understudy::records<Value>& records, Command::Reader request,
                     Reply::Builder reply, bool refuses_conditions) {
  const auto args = request.getArguments();
  const auto* spec = resolve_command(args, reply, refuses_conditions);
  if (spec == nullptr || spec->has(command::readonly)) records.read_only();
  if (spec == nullptr) return;
  if ((spec->flags & command::write) != 0) understudy::require_write_access();
  run_command(records, *spec, args, reply, spec->has(command::readonly));
}

// Executes a transaction. As in Redis, a failed command does not roll back earlier commands. An
// unknown or refused command or a wrong argument count fails the transaction before any command
// runs.
void execute_transaction(understudy::records<Value>& records, Transaction::Reader request,
                         Reply::Builder reply, bool refuses_conditions) {
  if (refuses_conditions && request.getWatched().size() > 0) {
    refuse_condition("'watch'", reply);
    return records.read_only();
  }
  std::vector<const command*> specs;
  bool read_only = true;
  unsigned scans = 0;
  const auto commands = request.getCommands();
  for (auto each : commands) {
    specs.push_back(resolve_command(each.getArguments(), reply, refuses_conditions));
    if (specs.back() == nullptr) return records.read_only();
    if ((specs.back()->flags & command::not_queued) != 0) {
      reply.setError("ERR Command not allowed inside a transaction");
      return records.read_only();
    }
    read_only = read_only && specs.back()->has(command::readonly);
    scans += specs.back()->first_key == 0;
  }
  if (!read_only) understudy::require_write_access();
  if (scans > limits::scans_per_transaction) {
    reply.setError(
        "ERR a transaction is limited to 16 commands on all keys, such as KEYS or DBSIZE");
    return records.read_only();
  }
  if (read_only) records.read_only();
  if (!watched_keys_unchanged(records, request.getWatched())) return reply.setNilArray();
  auto replies = reply.initArray(commands.size());
  std::size_t reply_words = 0;
  for (unsigned i = 0; i < replies.size(); ++i) {
    run_command(records, *specs[i], commands[i].getArguments(), replies[i], false);
    records.close();
    reply_words += replies[i].totalSize().wordCount - capnp::sizeInWords<Reply>();
    // An exception instead of an error reply, so that the earlier commands are undone.
    if (reply_words * sizeof(capnp::word) > limits::reply_bytes)
      throw understudy::rejected{"the reply would exceed " + std::to_string(limits::reply_bytes) +
                                 " bytes: use a smaller transaction"};
  }
}

/// Returns the name of the command in `request` if the command is destructive, and otherwise "".
std::string_view destructive_name(Command::Reader request) {
  const auto arguments = request.getArguments();
  const auto* spec = arguments.size() > 0 ? find_command(text_of(arguments[0])) : nullptr;
  return spec != nullptr && spec->has(command::destructive) ? spec->name : std::string_view{};
}

/// Makes each command a handler of its own, so that a crash in one command parks no other.
understudy::request_class classify_command(Command::Reader request) {
  static const auto& labels = *new auto([] {
    std::vector<std::string> all;
    for (const auto& each : command_table) all.push_back(std::string{each.name} + " of kv");
    return all;
  }());
  const auto arguments = request.getArguments();
  const auto* spec = arguments.size() > 0 ? find_command(text_of(arguments[0])) : nullptr;
  if (spec == nullptr) return {};
  const auto* label = labels[static_cast<std::size_t>(spec - command_table)].c_str();
  const auto first_key = static_cast<unsigned>(spec->first_key);
  if (first_key == 0 || first_key >= arguments.size()) return {label};
  return {label, text_of(arguments[first_key]), /*is_only_key=*/spec->last_key == spec->first_key};
}

bool is_scripting_command(std::string_view name) {
  constexpr std::string_view names[] = {"EVAL",   "EVAL_RO", "EVALSHA",  "EVALSHA_RO",
                                        "SCRIPT", "FCALL",   "FCALL_RO", "FUNCTION"};
  return std::ranges::any_of(names, [&](auto each) { return equals_ignoring_case(name, each); });
}

}  // namespace

std::span<const command> commands() {
  return command_table;
}

const command* find_command(std::string_view name) {
  if (name.size() > command_name_bytes_max) return nullptr;
  for (auto slot = first_slot_of(name); name_index[slot] != nullptr; slot = next_slot(slot))
    if (equals_ignoring_case(name, name_index[slot]->name)) return name_index[slot];
  return nullptr;
}

std::string wrong_arity_text(std::string_view command_name) {
  return "ERR wrong number of arguments for '" + std::string{command_name} + "' command";
}

std::string unknown_command_text(std::span<const std::string_view> arguments) {
  if (is_scripting_command(arguments[0]))
    return "ERR kv runs no scripts: use WATCH, MULTI and EXEC instead";
  constexpr std::size_t shown_max = 128;
  // Redis prints C strings: what follows a zero byte is not shown.
  auto truncate = [](std::string_view text, std::size_t max) {
    return text.substr(0, std::min(text.find('\0'), max));
  };
  std::string quoted_args;
  for (auto argument : arguments.subspan(1)) {
    if (quoted_args.size() >= shown_max) break;
    const auto text = truncate(argument, shown_max - quoted_args.size());
    quoted_args.append("'").append(text).append("' ");
  }
  std::string result = "ERR unknown command '";
  result.append(truncate(arguments[0], shown_max));
  result.append("', with args beginning with: ").append(quoted_args);
  for (auto& c : result)
    if (c == '\r' || c == '\n') c = ' ';
  return result;
}

understudy::service make_service() {
  return make_service_with([] { return false; });
}

understudy::service make_service_with(std::function<bool()> refuses_conditions) {
  understudy::service service{"kv"};
  service.partition_by(hash_tag);
  // With several writers, increments are summed (kv.capnp), but one of two concurrent SETs is lost.
  service.last_write_wins<Value>();
  service.on<Command, Reply>([refuses_conditions](understudy::records<Value>& records,
                                                  Command::Reader request, Reply::Builder reply) {
    execute_command(records, request, reply, refuses_conditions());
  });
  service.declare_keys<Command>(
      [](Command::Reader request) { return key_set_of(argument_views(request.getArguments())); });
  service.classify<Command>(classify_command);
  service.audit<Command>(destructive_name);
  service.on<Transaction, Reply>([refuses_conditions](understudy::records<Value>& records,
                                                      Transaction::Reader request,
                                                      Reply::Builder reply) {
    execute_transaction(records, request, reply, refuses_conditions());
  });
  service.declare_keys<Transaction>([](Transaction::Reader request) {
    understudy::key_set touched_keys;
    for (auto each : request.getWatched()) touched_keys.keys.emplace_back(text_of(each.getKey()));
    for (auto each : request.getCommands())
      touched_keys.merge(key_set_of(argument_views(each.getArguments())));
    return touched_keys;
  });
  service.audit<Transaction>([](Transaction::Reader request) {
    for (auto each : request.getCommands())
      if (const auto name = destructive_name(each); !name.empty()) return name;
    return std::string_view{};
  });
  service
      .on<Keyspace, Reply>([](understudy::records<Value>& records, Keyspace::Reader,
                              Reply::Builder reply) { count_keyspace(records, reply); })
      .internal();
  service.declare_keys<Keyspace>([](Keyspace::Reader) { return keyspace_key_set(); });
  service.every(std::chrono::milliseconds{100},
                [sweep = expiry_sweep{}](understudy::records<Value>& records) mutable {
                  return sweep.run(records);
                });
  return service;
}

}  // namespace kv
