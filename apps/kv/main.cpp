// The kv sample: Redis clients on every node of a cluster that keeps answering.
#include <understudy/app.hpp>

#include "apps/kv/commands/commands.hpp"
#include "apps/kv/frontend/redis_frontend.hpp"

int main(int argc, char** argv) {
  return understudy::main(argc, argv, [] {
    return understudy::app{
        .name = "kv",
        .services = {kv::make_service()},
        .frontends = {kv::redis_frontend()},
        .description = "a store for Redis clients that keeps answering when a node dies"};
  });
}
