#pragma once
/// An actor that requests the status of the local replica of the list-append service once, as the
/// HTTP frontend does.

#include "actors/client/service_client.hpp"
#include "runtime/node/node_actor.hpp"

#include <memory>
#include <optional>

#include "messages/status.capnp.h"

namespace understudy::test {

/// Stores the ServiceStatus frame in `result` and quits.
class status_request final : public node_actor {
 public:
  status_request(caf::actor_config& config, node_ptr node,
                 std::shared_ptr<std::optional<frame>> result)
      : node_actor(config, std::move(node)), result_(std::move(result)) {}

 protected:
  caf::behavior make_behavior() override {
    register_as(actor_key_of("status-request"));
    (void)send_frame<message::StatusRequest>({node().id, replica_key("lists")}, {}, [](auto) {});
    return serve(dispatch_table{{on_frame<message::ServiceStatus>([this](const frame& f, auto&) {
      *result_ = f;
      quit();
    })}});
  }

 private:
  std::shared_ptr<std::optional<frame>> result_;
};

}  // namespace understudy::test
