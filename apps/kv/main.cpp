// The kv sample application: a replicated key-value store that serves Redis clients on every node.
#include <understudy/app.hpp>
#include <understudy/version.hpp>

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, [] {
    return understudy::app{
        .name = "kv",
        .services = {kv::make_service()},
        .frontends = {kv::redis_frontend()},
        .description = "a Redis-compatible store that stays available when a node fails",
        .version = std::string{understudy::version_string}};
  });
}
