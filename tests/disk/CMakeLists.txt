understudy_test(disk_contract_test LABEL unit SOURCES disk_contract_test.cpp disk_backends.cpp
                LINK understudy::live understudy::simulator)
