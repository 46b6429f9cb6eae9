#include "runtime/node/controller_client.hpp"

#include "runtime/caf/post.hpp"

#include <utility>

namespace understudy {

void report_move(const node_context& node, move_report report) {
  report.node = node.id;
  post(node.registry->find(view_agent_key()), std::move(report));
}

using rejection_code = message::ClusterCommandReply::RejectionCode;

bool is_command_rejection(const failure& error) {
  return error.code == errc::invalid_config || error.code == errc::not_found ||
         error.code == errc::conflict;
}

void write_rejection(const failure& error, message::ClusterCommandReply::Builder out) {
  out.setRejection(error.text);
  if (error.code == errc::not_found) out.setRejectionCode(rejection_code::UNKNOWN_NODE);
  if (error.code == errc::conflict) out.setRejectionCode(rejection_code::CONCURRENT_CHANGE);
}

failure read_rejection(message::ClusterCommandReply::Reader reply) {
  const std::string text = reply.getRejection();
  switch (reply.getRejectionCode()) {
    case rejection_code::UNKNOWN_NODE: return {errc::not_found, text};
    case rejection_code::CONCURRENT_CHANGE: return {errc::conflict, text};
    default: return {errc::invalid_config, text};
  }
}

void send_cluster_command(const node_context& node,
                          const std::function<void(message::ClusterCommand::Builder)>& fill,
                          command_callback on_reply) {
  // If no view agent runs, the command is destroyed, and so reports `unreachable`.
  auto command = std::make_shared<pending_command>(std::move(on_reply));
  fill(command->message().initRoot<message::ClusterCommand>());
  post(node.registry->find(view_agent_key()), std::move(command));
}

pending_command::~pending_command() {
  finish(failure{errc::unreachable, "the node is starting or stopping; repeat the command"});
}

void pending_command::finish(result<message::ClusterCommandReply::Reader> reply) {
  // Taking the callback ensures that it runs only once, even if the destructor follows.
  const auto callback = std::exchange(on_reply_, nullptr);
  if (callback) callback(std::move(reply));
}

}  // namespace understudy
