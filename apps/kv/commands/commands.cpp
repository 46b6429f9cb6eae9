#include "apps/kv/commands/commands.hpp"

#include "apps/kv/commands/command_functions.hpp"
#include "apps/kv/commands/numbers.hpp"
#include "apps/kv/commands/placing.hpp"
#include "apps/kv/walks/expiry_sweep.hpp"
#include "apps/kv/walks/key_scan.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <unordered_map>
#include <vector>

namespace kv {

namespace {

constexpr unsigned read_fast = command::readonly | command::fast;
constexpr unsigned write_fast = command::write | command::fast;
constexpr unsigned write_more = command::write | command::denyoom;
constexpr unsigned write_more_fast = write_more | command::fast;

// name, arity, function, flags, first and last key and step, since, summary
constexpr command table[] = {
    {"get", 2, run::get, read_fast, 1, 1, 1, "1.0.0", "Reads a value"},
    {"set", -3, run::set, write_more, 1, 1, 1, "1.0.0", "Writes a value"},
    {"setnx", 3, run::setnx, write_more_fast, 1, 1, 1, "1.0.0", "Writes where no value is"},
    {"setex", 4, run::setex, write_more, 1, 1, 1, "2.0.0", "Writes for some seconds"},
    {"psetex", 4, run::psetex, write_more, 1, 1, 1, "2.6.0", "Writes for some milliseconds"},
    {"getset", 3, run::getset, write_more_fast, 1, 1, 1, "1.0.0", "Writes, returns the old value"},
    {"getdel", 2, run::getdel, write_fast, 1, 1, 1, "6.2.0", "Reads and deletes"},
    {"getex", -2, run::getex, write_fast, 1, 1, 1, "6.2.0", "Reads and changes the expiry"},
    {"mget", -2, run::mget, read_fast, 1, -1, 1, "1.0.0", "Reads several values"},
    {"mset", -3, run::mset, write_more, 1, -1, 2, "1.0.1", "Writes several values"},
    {"msetnx", -3, run::msetnx, write_more, 1, -1, 2, "1.0.1", "Writes several or none"},
    {"append", 3, run::append, write_more_fast, 1, 1, 1, "2.0.0", "Adds to the end of a value"},
    {"strlen", 2, run::strlen, read_fast, 1, 1, 1, "2.2.0", "Counts a value's bytes"},
    {"getrange", 4, run::getrange, command::readonly, 1, 1, 1, "2.4.0", "Reads part of a value"},
    {"substr", 4, run::getrange, command::readonly, 1, 1, 1, "1.0.0", "Reads part of a value"},
    {"setrange", 4, run::setrange, write_more, 1, 1, 1, "2.2.0", "Writes part of a value"},
    {"incr", 2, run::incr, write_more_fast, 1, 1, 1, "1.0.0", "Adds one"},
    {"decr", 2, run::decr, write_more_fast, 1, 1, 1, "1.0.0", "Subtracts one"},
    {"incrby", 3, run::incrby, write_more_fast, 1, 1, 1, "1.0.0", "Adds an integer"},
    {"decrby", 3, run::decrby, write_more_fast, 1, 1, 1, "1.0.0", "Subtracts an integer"},
    {"incrbyfloat", 3, run::incrbyfloat, write_more_fast, 1, 1, 1, "2.6.0", "Adds a number"},
    {"del", -2, run::del, command::write, 1, -1, 1, "1.0.0", "Deletes keys"},
    {"unlink", -2, run::del, write_fast, 1, -1, 1, "4.0.0", "Deletes keys"},
    {"exists", -2, run::exists, read_fast, 1, -1, 1, "1.0.0", "Counts which keys exist"},
    {"touch", -2, run::exists, read_fast, 1, -1, 1, "3.2.1", "Counts which keys exist"},
    {"type", 2, run::type, read_fast, 1, 1, 1, "1.0.0", "Names a value's type"},
    {"copy", -3, run::copy, write_more, 1, 2, 1, "6.2.0", "Copies a value to another key"},
    {"rename", 3, run::rename, command::write, 1, 2, 1, "1.0.0", "Moves a value to another key"},
    {"renamenx", 3, run::renamenx, write_fast, 1, 2, 1, "1.0.0", "Moves to a key without value"},
    {"expire", -3, run::expire, write_fast, 1, 1, 1, "1.0.0", "Sets the seconds left"},
    {"pexpire", -3, run::pexpire, write_fast, 1, 1, 1, "2.6.0", "Sets the milliseconds left"},
    {"expireat", -3, run::expireat, write_fast, 1, 1, 1, "1.2.0", "Sets the end, in seconds"},
    {"pexpireat", -3, run::pexpireat, write_fast, 1, 1, 1, "2.6.0", "Sets the end, in ms"},
    {"ttl", 2, run::ttl, read_fast, 1, 1, 1, "1.0.0", "Reads the seconds left"},
    {"pttl", 2, run::pttl, read_fast, 1, 1, 1, "2.6.0", "Reads the milliseconds left"},
    {"expiretime", 2, run::expiretime, read_fast, 1, 1, 1, "7.0.0", "Reads the end, in seconds"},
    {"pexpiretime", 2, run::pexpiretime, read_fast, 1, 1, 1, "7.0.0", "Reads the end, in ms"},
    {"persist", 2, run::persist, write_fast, 1, 1, 1, "2.2.0", "Removes the expiry"},
    {"watch", -2, run::watch, command::fast | command::at_once, 1, -1, 1, "2.2.0",
     "Makes EXEC depend on keys"},
    {"eval", -3, run::eval, command::write | command::counted_keys, 3, 3, 1, "2.6.0",
     "Runs a script that kv knows"},
    {"evalsha", -3, run::evalsha, command::write | command::counted_keys, 3, 3, 1, "2.6.0",
     "Runs a script by its SHA-1"},
    {"script", -2, nullptr, 0, 0, 0, 0, "2.6.0", "Tells which scripts are known"},
    {"keys", 2, run::keys, command::readonly | command::full_scan, 0, 0, 0, "1.0.0",
     "Finds keys by pattern"},
    {"scan", -2, run::scan, command::readonly | command::partial_scan, 0, 0, 0, "2.8.0",
     "Walks over all keys"},
    {"dbsize", 1, run::dbsize, read_fast, 0, 0, 0, "1.0.0", "Counts the keys"},
    {"randomkey", 1, run::randomkey, command::readonly | command::full_scan, 0, 0, 0, "1.0.0",
     "Picks a key"},
    {"flushdb", -1, run::flush, command::write, 0, 0, 0, "1.0.0", "Deletes all keys"},
    {"flushall", -1, run::flush, command::write, 0, 0, 0, "1.0.0", "Deletes all keys"},
    {"ping", -1, nullptr, command::fast, 0, 0, 0, "1.0.0", "Answers"},
    {"echo", 2, nullptr, command::fast, 0, 0, 0, "1.0.0", "Returns its argument"},
    {"hello", -1, nullptr, command::fast, 0, 0, 0, "6.0.0", "Chooses the protocol version"},
    {"auth", -2, nullptr, command::fast, 0, 0, 0, "1.0.0", "Authenticates"},
    {"select", 2, nullptr, command::fast, 0, 0, 0, "1.0.0", "Chooses the database: 0"},
    {"command", -1, nullptr, 0, 0, 0, 0, "2.8.13", "Describes commands"},
    {"client", -2, nullptr, 0, 0, 0, 0, "2.4.0", "Describes and names connections"},
    {"info", -1, nullptr, 0, 0, 0, 0, "1.0.0", "Describes the server"},
    {"config", -2, nullptr, 0, 0, 0, 0, "2.0.0", "Reads the configuration"},
    {"multi", 1, nullptr, command::fast | command::at_once, 0, 0, 0, "1.2.0",
     "Begins a transaction"},
    {"exec", 1, nullptr, command::at_once, 0, 0, 0, "1.2.0", "Executes a transaction"},
    {"discard", 1, nullptr, command::fast | command::at_once, 0, 0, 0, "2.0.0",
     "Gives up a transaction"},
    {"unwatch", 1, nullptr, command::fast, 0, 0, 0, "2.2.0", "Forgets the watched keys"},
    {"quit", -1, nullptr, command::fast | command::at_once, 0, 0, 0, "1.0.0",
     "Closes the connection"},
    {"reset", 1, nullptr, command::fast | command::at_once, 0, 0, 0, "6.2.0",
     "Resets the connection"},
};

std::uint64_t next_chance() {
  static std::atomic<std::uint64_t> calls{0};
  return calls.fetch_add(1, std::memory_order_relaxed);
}

using argument_list = capnp::List<capnp::Data>::Reader;

std::vector<std::string_view> words_of(argument_list given) {
  std::vector<std::string_view> words;
  words.reserve(given.size());
  for (auto argument : given) words.push_back(as_text(argument));
  return words;
}

// What is to run; null: nothing, and the answer says why.
const command* understand(argument_list given, Reply::Builder reply) {
  if (given.size() == 0) {
    reply.setError("ERR empty command");
    return nullptr;
  }
  const auto* what = find_command(as_text(given[0]));
  if (what == nullptr || what->run == nullptr) {
    reply.setError(unknown_command_text(words_of(given)).c_str());
    return nullptr;
  }
  if (what->takes(given.size())) return what;
  reply.setError(wrong_arity_text(what->name).c_str());
  return nullptr;
}

void run_command(us::records<Value>& records, const command& what, argument_list given,
                 Reply::Builder reply) {
  call c{records, given, reply, what, records.now_ms(), next_chance()};
  what.run(c);
}

void execute(us::records<Value>& records, Command::Reader request, Reply::Builder reply) {
  const auto given = request.getArguments();
  const auto* what = understand(given, reply);
  if (what == nullptr || (what->flags & command::readonly) != 0) records.read_only();
  if (what != nullptr) run_command(records, *what, given, reply);
}

// A command that fails does not undo those before it, as with Redis; one that nobody understands
// is found before any is executed.
void execute_all(us::records<Value>& records, Transaction::Reader request, Reply::Builder reply) {
  std::vector<const command*> all;
  bool reads = true;
  const auto commands = request.getCommands();
  for (auto each : commands) {
    all.push_back(understand(each.getArguments(), reply));
    if (all.back() == nullptr) return records.read_only();
    if ((all.back()->flags & command::at_once) != 0) {
      reply.setError("ERR Command not allowed inside a transaction");
      return records.read_only();
    }
    reads = reads && (all.back()->flags & command::readonly) != 0;
  }
  if (reads) records.read_only();
  if (!unchanged(records, request.getWatched())) return reply.setNilArray();
  auto replies = reply.initArray(commands.size());
  for (unsigned i = 0; i < replies.size(); ++i) {
    run_command(records, *all[i], commands[i].getArguments(), replies[i]);
    records.close();
  }
}

}  // namespace

int command::last_key_in(std::span<const std::string_view> arguments) const {
  const auto count = static_cast<int>(arguments.size());
  if ((flags & counted_keys) == 0) return last_key < 0 ? count + last_key : last_key;
  const auto keys = parse_integer(arguments[static_cast<std::size_t>(first_key) - 1]);
  return !keys || *keys < 0 || *keys > count - first_key ? first_key - 1
                                                         : first_key + static_cast<int>(*keys) - 1;
}

std::span<const command> commands() {
  return table;
}

const command* find_command(std::string_view name) {
  static const auto by_name = [] {
    std::unordered_map<std::string_view, const command*> index;
    for (const auto& each : table) index.emplace(each.name, &each);
    return index;
  }();
  std::array<char, 16> lower{};
  if (name.size() > lower.size()) return nullptr;
  std::transform(name.begin(), name.end(), lower.begin(), [](char c) {
    return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  });
  const auto at = by_name.find(std::string_view{lower.data(), name.size()});
  return at == by_name.end() ? nullptr : at->second;
}

std::string wrong_arity_text(std::string_view command_name) {
  return "ERR wrong number of arguments for '" + std::string{command_name} + "' command";
}

std::string unknown_command_text(std::span<const std::string_view> arguments) {
  constexpr std::size_t shown_max = 128;
  // Redis prints C strings: what follows a zero byte is not shown.
  auto shown = [](std::string_view text, std::size_t max) {
    return text.substr(0, std::min(text.find('\0'), max));
  };
  std::string given;
  for (auto argument : arguments.subspan(1)) {
    if (given.size() >= shown_max) break;
    const auto text = shown(argument, shown_max - given.size());
    given.append("'").append(text).append("' ");
  }
  std::string result = "ERR unknown command '";
  result.append(shown(arguments[0], shown_max));
  result.append("', with args beginning with: ").append(given);
  for (auto& c : result)
    if (c == '\r' || c == '\n') c = ' ';
  return result;
}

us::service make_service() {
  us::service service{"kv"};
  service.partition_by(hash_tag);
  service.on<Command, Reply>([](us::records<Value>& records, Command::Reader request,
                                 Reply::Builder reply) { execute(records, request, reply); });
  service.declare_keys<Command>(
      [](Command::Reader request) { return touched_by(words_of(request.getArguments())); });
  service.paginate<Command>([](Command::Reader request, std::uint32_t partitions) {
    return key_series(request, partitions, next_chance() * 0x9e3779b97f4a7c15u);
  });
  service.on<Transaction, Reply>(
      [](us::records<Value>& records, Transaction::Reader request, Reply::Builder reply) {
        execute_all(records, request, reply);
      });
  service.declare_keys<Transaction>([](Transaction::Reader request) {
    us::key_set all;
    for (auto each : request.getWatched()) all.keys.emplace_back(as_text(each.getKey()));
    for (auto each : request.getCommands()) all.merge(touched_by(words_of(each.getArguments())));
    return all;
  });
  using sweeps = std::map<std::uint32_t, expiry_sweep>;  // by partition
  service.every(std::chrono::milliseconds{100},
                [each = std::make_shared<sweeps>()](us::records<Value>& records) {
                  return (*each)[records.partition().index].run(records);
                });
  return service;
}

}  // namespace kv
