// kv with a service of entities and two ports of its own, so that floods.py has every kind of port.
#include <understudy/app.hpp>
#include <understudy/connection.hpp>

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"

#include "tests/support/fragile.capnp.h"

namespace understudy {
namespace {

using fragile::Runs;

/// Counts its requests. Each request names the size of its reply.
struct tally : entity<Runs> {
  using requests = list<Runs>;
  static constexpr bool public_state = true;
  void on(Runs::Reader request, fragile::Provoke::Builder reply) {
    edit().setCount(read().getCount() + 1);
    reply.setKey(std::string(request.getCount(), '.'));
  }
};

/// Each letter increments the tally of that name. Each '!' adds a call to stop().
struct tally_client : connection {
  void on_bytes(std::string_view bytes) override {
    for (const char command : bytes) {
      if (command == '!') ++last_wills;
      if (command >= 'a') increment({command});
    }
  }
  void stop() {
    for (int i = 0; i < last_wills; ++i) increment("departures");
  }
  void increment(const std::string& key) {
    call<Runs>(ref<tally>{key}).then([this](auto counted) {
      write(counted.done() ? "done\n" : counted.error_message() + "\n");
    });
  }

  int last_wills = 0;
};

app make_flooded_app() {
  return {.name = "flooded",
          .services = {kv::make_service(), service{"tallies"}.add<tally>("tally")},
          .frontends = {std::make_shared<frontend>(kv::redis_frontend())},
          .actors = {on_each_connection<tally_client>("lines"),
                     on_each_connection<tally_client>("other")}};
}

}  // namespace
}  // namespace understudy

int main(int argc, char** argv) {
  return understudy::main(argc, argv, understudy::make_flooded_app);
}
