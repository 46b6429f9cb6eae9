#include <understudy/app.hpp>
#include <understudy/config_reader.hpp>

#include "apps/samples/auction/embedded_file.hpp"
#include "apps/samples/auction/house.hpp"

namespace {

namespace us = understudy;

/// Returns the key `trust_names` of the table `[demo]`. It lets anybody bid as anybody and deposit
/// play money, so it is refused if the cluster has users, or if another machine can reach the page.
bool read_trust_names(const us::toml_reader& file, const us::cluster_config& cluster) {
  const auto demo = file.table("demo");
  if (!demo) return false;
  demo->allow_only({"trust_names"});
  if (!demo->boolean_or("trust_names", false)) return false;
  if (!cluster.users.empty()) demo->fail("trust_names", "would bypass the users; remove it");
  for (const auto& node : cluster.nodes)
    if (const auto page = node.frontends.find("http"); page != node.frontends.end())
      if (!page->second.is_loopback())
        demo->fail("trust_names", "needs `http` on loopback; remove it, and add users");
  return true;
}

/// Believes the name that the page sends. apps/samples/chat shows a login with signed tokens.
std::optional<us::principal> trust_name(const us::request_headers& headers) {
  const auto name = headers.get("Bidder");
  if (!name) return std::nullopt;
  us::principal bidder{std::string{*name}, {"cashiers"}};
  if (bidder.name.empty() || bidder.name.find(',') != bidder.name.npos)
    throw us::forbidden{"a name must not be empty, or contain a comma"};
  return bidder;
}

}  // namespace

int main(int argc, char** argv) {
  bool trusts_names = false;  // The first app reads it, and each node gets a later app.
  return us::main(argc, argv, [&] {
    return us::app{
        .name = "auction",
        .services = {auction_house::house()},
        .pages = {{"/auction", {"text/html", std::string{embedded_file("auction.html")}}}},
        .authenticate = trusts_names ? trust_name : us::authenticate_hook{},
        .config_tables = {"demo"},
        .read_config = [&](auto& file,
                           auto& nodes) { trusts_names = read_trust_names(file, nodes); },
        .version = "1.0.0"};
  });
}
