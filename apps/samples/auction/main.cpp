#include <understudy/app.hpp>

#include "apps/samples/auction/embedded_file.hpp"
#include "apps/samples/auction/house.hpp"

understudy::app auction_app() {
  return {.name = "auction",
          .services = {auction_house::house()},
          .pages = {{"/auction", {"text/html", std::string{embedded_file("auction.html")}}}},
          .version = "1.0.0"};
}

int main(int argc, char** argv) {
  return understudy::main(argc, argv, auction_app);
}
