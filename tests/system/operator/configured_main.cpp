// Counters whose program has a table of its own, [store], with values that are valid, but with
// which the program cannot start:
// - `database` names a file that the factory opens.
// - `log` may have variables. The factory refuses any value, and quotes it.
// - With `workers = 0`, the start() of an actor crashes. With -1 it throws, and with 10 it never
//   ends. It also throws while the file `database.down` exists.
//
// With UNDERSTUDY_TEST_BAD_RELEASE, this is another release, whose actor never starts.
#include <understudy/app.hpp>
#include <understudy/config_reader.hpp>

#include "tests/support/record_counter.hpp"

#include <cstdlib>
#include <fstream>
#include <stdexcept>

namespace {

struct store_settings {
  std::string database;
  std::int64_t workers = 1;
  std::string log = {};
};
store_settings settings;
const bool is_bad_release = std::getenv("UNDERSTUDY_TEST_BAD_RELEASE") != nullptr;

void read_store(const understudy::toml_reader& file, const understudy::cluster_config&) {
  const auto table = file.table("store");
  if (!table) return;
  table->allow_only({"database", "workers", "log"});
  settings = {table->string_or("database", ""), table->integer_or("workers", -1, 10, 1)};
  settings.log = table->with_variables().string_or("log", "");
}

struct pool : understudy::actor {
  understudy::coroutine<> start() {
    if (is_bad_release) throw std::runtime_error{"the release has a bug"};
    if (std::ifstream{"database.down"}) throw std::runtime_error{"the database is down"};
    if (settings.workers == 0) std::abort();  // A sanitizer would report any other signal.
    if (settings.workers < 0) throw std::runtime_error{"the pool has no workers"};
    if (settings.workers == 10) co_await after(std::chrono::hours{1});
  }
};

understudy::app make_app() {
  if (!settings.database.empty() && !std::ifstream{settings.database})
    throw std::runtime_error{"cannot open " + settings.database};
  if (!settings.log.empty()) throw std::runtime_error{"cannot write " + settings.log};
  return {.name = "configured",
          .services = {record_counter_service()},
          .actors = {understudy::on_each_node<pool>("pool")},
          .config_tables = {"store"},
          .read_config = read_store,
          .version = is_bad_release ? "2" : "1"};
}

}  // namespace

int main(int argc, char** argv) {
  return understudy::main(argc, argv, understudy::app_factory{make_app});
}
