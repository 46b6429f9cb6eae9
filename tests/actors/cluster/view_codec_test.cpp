// Tests the encoding of cluster views.
#include "runtime/node/cluster/view_codec.hpp"

#include <gtest/gtest.h>

namespace understudy {
namespace {

cluster_view view_with_every_field() {
  const auto a = node_id_of("a"), b = node_id_of("b"), c = node_id_of("c");
  const assignment moving{
      7, {c}, move_phase::switching, {c}, a, {a}, {a, b}, 99, {{c, 6}}, true, true, 10, 11, 12};
  return {.version = first_view_version(2),
          .nodes = {{a,
                     "a",
                     "h:1",
                     "h:2",
                     "z",
                     "h",
                     3,
                     node_membership::leaving,
                     false,
                     "n",
                     "k",
                     {"kv"},
                     true,
                     {"f"},
                     {"c"},
                     13},
                    {b, "b"},
                    {c, "c"}},
          .priorities = {{b, 7}},
          .placements = {{"kv", {move_protocol::merge, 1, "x", {moving, {.replicas = {b}}}}}},
          .removed_nodes = {"d"},
          .settings = {"[cluster]", 3},
          .tokens = {{"hash", 5, "d", "ann", 2, {"h"}, {"k"}, true}},
          .rebuild_after_ms = 8,
          .users = {"[user.ann]", 9},
          .revoked_keys = {"r"},
          .authority_id = "i",
          .are_moves_paused = true,
          .revoked_names = {{"d.node.x", 14}},
          .hold = {2, "its timers", 15, true, 16, true}};
}

TEST(ViewCodec, PreservesEveryField) {
  const auto decoded = decode_view(encode_view(view_with_every_field()));
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(*decoded == view_with_every_field());
}

TEST(ViewCodec, ReadsAStoredPriorityOfZeroAsTheLowest) {
  auto view = view_with_every_field();
  view.priorities = {{node_id_of("a"), 0}};
  auto decoded = decode_view(encode_view(view));
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(decoded->priorities.empty());
}

TEST(ViewCodec, RejectsATruncatedView) {
  const auto bytes = encode_view(view_with_every_field());
  for (std::size_t size = 0; size < bytes.size(); ++size)
    EXPECT_FALSE(decode_view(bytes.substr(0, size))) << size;
}

}  // namespace
}  // namespace understudy
