# A comment
apiVersion: v1
kind: Secret
metadata:
    name: db
stringData:
    #ENC[AES256_GCM,data:sC3PtTTZBTkzMkhPb56WQ3bq3xUS,iv:ACnznqyDij5qBz5mGUvl9AyLpb+7gNKg1bJYxyOQYs8=,tag:c7dDD0QaIA8JhBqq5lWVpQ==,type:comment]
    password: ENC[AES256_GCM,data:dTaCSHekXrI3h3Tnpw==,iv:ijczxscndoXlQcSRIqJDJmj+pvuskDbmAnYQ9EeEG3k=,tag:jobnSbHZFszPzBwIlEmRAw==,type:str] #ENC[AES256_GCM,data:8JjtJz9yeJfIhW2vOByD,iv:2AVXg8aNL3v2vfutZDQJZ6vJHkd8/1IcEIXY8YMke6Y=,tag:8XsGMYowWh0NF5HNSfWQPQ==,type:comment]
    pin: ENC[AES256_GCM,data:w7iNEg==,iv:gPU+AodPvFl5XJjY7yUFFM451NheBaCKX7dP/GwSXTA=,tag:j0sXQX8fO4jTE9brIWlY8A==,type:str]
    answer: ENC[AES256_GCM,data:qfE7,iv:7iWbC1hcAJeGYvjW3XiF3+2nZL1gLTchsiMZCF2mSAg=,tag:JaDjSVaD6OnJhFpUOaLZfw==,type:str]
    empty: ""
    indented: ENC[AES256_GCM,data:4hz77iibeFOvag==,iv:/ktLBRup28OoH9IrYzD7SxHzVXnHN9CJOAUq1hFrPtE=,tag:H1OAJLfO1BX34tosOCY0CQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBaSWcvaStadzkrUnVPUk5G
            OFNMLzlvVmJ6Z2NucU14WDBFMGoxOC9wMGprCjJKbndOamU4Vmw4UnFYc3hFaUxF
            cmZLTno5OEZjVlcvZzh5ejYrUXRoQ3MKLS0tIEsxQUxQc0JlQXE3eWtsajRDT0J0
            VmZRcDIvdkd1bjVodGR5dTZ1UHRsY3cKvqHMgv8w8XgwGqZuGDlVNriIiUx8O/LL
            vEY3pwyCSgQ380Eg7k7IwkpJ/pw+bnHZZJu8TR1LG9U25Tonf/IeOA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:z+hp4lkc4GZeh8DTVOY/YceoPkGCtXR4n8QSG6wBNutSPAQA6vnFCWVFIe7G65YSUJfWhji5Mr8ZJSolTLT0JRSbbZ+oe72FGoYbpnuwSUYJCkYm6EWMzpxK8uwH/r+jeGQc1xUqaMtmtol+oxpZCelioNh4kn6xkk3SdwPP8Ow=,iv:uwKG5GjQUqBvs8yzdYAMRsttJMIxU2ClwXLyV28AF+E=,tag:HYpLvuhsit6+C8LOT1cDPQ==,type:str]
    version: 3.13.1
---
apiVersion: v1
kind: Secret
metadata:
    name: mail
stringData:
    key: ENC[AES256_GCM,data:0zLFOZVHPpnFQUvm0Xrnek0ST7f0+J4=,iv:7HsZRSx2j94vT3ThbfKDC9VKDR4VtomyVZJ1AZUJ7S8=,tag:DDe//Oicc1BfT0lRTZa+eQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBaSWcvaStadzkrUnVPUk5G
            OFNMLzlvVmJ6Z2NucU14WDBFMGoxOC9wMGprCjJKbndOamU4Vmw4UnFYc3hFaUxF
            cmZLTno5OEZjVlcvZzh5ejYrUXRoQ3MKLS0tIEsxQUxQc0JlQXE3eWtsajRDT0J0
            VmZRcDIvdkd1bjVodGR5dTZ1UHRsY3cKvqHMgv8w8XgwGqZuGDlVNriIiUx8O/LL
            vEY3pwyCSgQ380Eg7k7IwkpJ/pw+bnHZZJu8TR1LG9U25Tonf/IeOA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1jthpydcdwapnsu86uj7frh4dq09xdvhkx46j9sh755nyz8jj7drsd7w72r
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2026-12-26T15:13:49Z"
    mac: ENC[AES256_GCM,data:z+hp4lkc4GZeh8DTVOY/YceoPkGCtXR4n8QSG6wBNutSPAQA6vnFCWVFIe7G65YSUJfWhji5Mr8ZJSolTLT0JRSbbZ+oe72FGoYbpnuwSUYJCkYm6EWMzpxK8uwH/r+jeGQc1xUqaMtmtol+oxpZCelioNh4kn6xkk3SdwPP8Ow=,iv:uwKG5GjQUqBvs8yzdYAMRsttJMIxU2ClwXLyV28AF+E=,tag:HYpLvuhsit6+C8LOT1cDPQ==,type:str]
    version: 3.13.1
