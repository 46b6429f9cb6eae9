#include "runtime/node/former_member.hpp"

#include "runtime/caf/post.hpp"
#include "runtime/cluster/recovery_marks.hpp"

namespace understudy {

void stop_as_former_member(const node_context& node, const std::string& successor) {
  node.identity->set_successor(successor);
  post(node.registry->find(data_directory_monitor_key()),
       membership_ended{former_member_text(node.name, successor)});
}

void stop_as_removed_node(const node_context& node) {
  post(node.registry->find(data_directory_monitor_key()),
       membership_ended{removed_node_text(node.name)});
}

}  // namespace understudy
